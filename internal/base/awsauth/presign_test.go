package awsauth

import "testing"

func TestRegionOf(t *testing.T) {
	for host, want := range map[string]string{
		"db.cluster-abc.eu-west-1.rds.amazonaws.com:5432":          "eu-west-1",
		"db.abc.rds.cn-north-1.amazonaws.com.cn":                   "cn-north-1",
		"b-1.us-east-1.abc.c2.kafka.us-gov-west-1.amazonaws.com":   "us-gov-west-1",
		"boot-abc.c1.kafka-serverless.ap-south-2.amazonaws.com:90": "ap-south-2",
		"db.eu-west-1.example.com":                                 "",
	} {
		if got := RegionOf(host); got != want {
			t.Errorf("the region of %s is %q, want %q", host, got, want)
		}
	}
}
