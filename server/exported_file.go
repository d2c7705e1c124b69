package server

import "os"

// exportedFile is the file of an export, which counts as active until the file is closed.
//
// The client may store it on this node's disk, as `redis-cli --rdb /data/backup.rdb` does. That
// fills the disk faster than the periodic check notices. So each read checks whether automatic
// dumps must be deleted, and save points leave space for the bytes that are not sent yet.
type exportedFile struct {
	srv         *Server
	export      *rdbExport
	file        *os.File
	unsentBytes int64
}

func newExportedFile(srv *Server, x *rdbExport, file *os.File) *exportedFile {
	f := &exportedFile{srv: srv, export: x, file: file}
	if info, err := file.Stat(); err == nil {
		f.setUnsent(info.Size())
	}
	return f
}

func (f *exportedFile) Read(b []byte) (int, error) {
	f.srv.redisFiles.releaseIfFull()
	n, err := f.file.Read(b)
	f.setUnsent(f.unsentBytes - int64(n))
	return n, err
}

func (f *exportedFile) Seek(offset int64, whence int) (int64, error) {
	return f.file.Seek(offset, whence)
}

func (f *exportedFile) Close() error {
	defer f.srv.exports.remove(f.export)
	f.setUnsent(0)
	return f.file.Close()
}

func (f *exportedFile) setUnsent(bytes int64) {
	f.srv.exports.unsentBytes.Add(bytes - f.unsentBytes)
	f.unsentBytes = bytes
}
