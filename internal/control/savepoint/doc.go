// Package savepoint manages the earlier states that a job's manifest keeps: savepoints, clones and
// retained checkpoints. Each is a pin in the manifest; creating one copies no state.
//
//	Create, Remove, Clone   change the pins of a job, through a PinEditor
//	Live                    the PinEditor of a running job: it asks the coordinator
//	Offline                 the PinEditor of a stopped job: it leads the job for a moment
//	Offline.Restore         lets a stopped job resume from a pin
//	Offline.Diagnose        finds damage, and the newest intact state
//	Offline.Recover         lets a stopped job resume from that state
//
// A pin is committed before anything relies on the objects that it keeps: before the copy of a
// savepoint's manifest is written, and before a clone's manifest is committed. Otherwise garbage
// collection might delete them in between.
//
// The rules for pins are in package checkpoint; this package performs the I/O.
package savepoint
