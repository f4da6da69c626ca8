package http

import "errors"

var (
	errFull   = errors.New("the job is overloaded")
	errClosed = errors.New("the job is stopping or moving to another process")
	errIDs    = errors.New("the job cannot remember more request ids until some expire (id_retention)")
)
