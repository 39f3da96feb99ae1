module differential

go 1.27

require (
	github.com/klauspost/compress v1.20.5
	github.com/pierrec/lz4/v4 v4.1.34
	github.com/twmb/franz-go/pkg/kmsg v1.15.2
)
