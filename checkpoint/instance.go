package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// DescribeResource names a resource for the user.
func DescribeResource(r *pb.Resource) string {
	return fmt.Sprintf("%s %s in %s", r.Kind, r.Name, r.System)
}

// UnusedResourceWarning returns the warning about a resource that an edit could not remove.
func UnusedResourceWarning(r *pb.Resource) string {
	return fmt.Sprintf("The job no longer uses %s, but could not remove it. Remove it yourself (%s), and "+
		"start the job once with --forget %s.", DescribeResource(r), r.Removal, r.Name)
}
