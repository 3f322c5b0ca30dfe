package memsqs

import (
	"encoding/binary"

	"github.com/memsqs/memsqs/internal/engine"
)

func init() { engine.TwinHandle = twinHandle }

// twinHandle implements [engine.TwinHandle]. The twin has the same receipt, with an inverted hash.
func twinHandle(queue any, handle string) string {
	q, _ := queue.(AnyQueue)
	if _, ok := coreOrClosed(q).parseHandle(handle); !ok {
		return handle
	}
	buf, _ := handleEncoding.DecodeString(handle) // parseHandle has checked the encoding
	hash := buf[receiptSize-8:]
	binary.BigEndian.PutUint64(hash, ^binary.BigEndian.Uint64(hash))
	return handleEncoding.EncodeToString(buf)
}
