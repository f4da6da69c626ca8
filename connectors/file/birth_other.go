//go:build !linux

package file

import (
	"os"
)

func birthTime(*os.File) string { return unknownBirth }
