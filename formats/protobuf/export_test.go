package protobuf

var Unmarshal = unmarshal
