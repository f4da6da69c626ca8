package checkpoint

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// DescribeResource names a resource for the user.
func DescribeResource(r *pb.Resource) string {
	return fmt.Sprintf("%s %s in %s", r.Kind, r.Name, r.System)
}

// IsAtFormerAddress reports whether a resource is unused, but the job uses one of the same name at
// another address.
func IsAtFormerAddress(instance *pb.Instance, r *pb.Resource) bool {
	for _, other := range instance.GetResources() {
		if r.Unused && !other.Unused && other.Kind == r.Kind && other.Name == r.Name && other.System == r.System {
			return true
		}
	}
	return false
}

// UnusedResourceWarning returns the warning about a resource of an instance that an edit could not
// remove.
func UnusedResourceWarning(instance *pb.Instance, r *pb.Resource) string {
	if IsAtFormerAddress(instance, r) {
		return fmt.Sprintf("The job now uses %s at another address, and the former server may still have it. Remove "+
			"it on that server (%s), unless the server is gone or only its address has changed. In either case, start "+
			"the job once with --forget %s, which does not affect the one in use.",
			DescribeResource(r), r.Removal, r.Name)
	}
	return fmt.Sprintf("The job no longer uses %s, but could not remove it. Remove it yourself (%s), and "+
		"start the job once with --forget %s.", DescribeResource(r), r.Removal, r.Name)
}
