package startup

// defaultPartitions is the number of keyed partitions of a new run.
const defaultPartitions = 1024

// Values of --existing-output, the policy for a destination that another run owns.
const (
	RefuseExisting  = "refuse"
	AdoptExisting   = "adopt"   // keep the existing outputs
	ReplaceExisting = "replace" // delete the existing outputs first
)

// Flags are the options of a process, which the user and its role determine. They never change, and
// cause no action. The fields without a comment mean the same as in run.Options.
type Flags struct {
	Drain         bool
	UntilIdle     bool
	Partitions    int
	Lanes         int
	MaxBad        float64
	DisableRules  []string
	NoSelfHealing bool

	// AllowStateLoss and Existing answer for the program that the process brings, so they apply to
	// its first start.
	AllowStateLoss bool
	Existing       string // empty, RefuseExisting, AdoptExisting or ReplaceExisting

	Cluster    bool // the process coordinates workers in other processes
	Invocation bool // the process is a short-lived function
}
