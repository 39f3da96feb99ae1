// This file encodes and decodes record batches, with every compression codec.

package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The codecs and the flags in the attributes of a batch.
const (
	Uncompressed int16 = iota
	Gzip
	Snappy
	LZ4
	Zstd
	codecMask         int16 = 0x07
	LogAppendTimeFlag int16 = 0x08
	TransactionalFlag int16 = 0x10
	ControlFlag       int16 = 0x20
)

// The positions of fields in an encoded batch.
const (
	lengthEnd  = 12
	magicAt    = 16
	crcAt      = 17
	crcEnd     = 21
	headerSize = 61
)

// PastMs is a time for records that the comparison does not mistake for a server's clock.
var PastMs = startedMs - 3_600_000

var (
	castagnoli     = crc32.MakeTable(crc32.Castagnoli)
	zstdEncoder, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	zstdDecoder, _ = zstd.NewReader(nil)
)

// Record is a record with its absolute offset and timestamp. In a request, offsets start at 0.
type Record struct {
	Offset, Timestamp int64
	Key, Value        []byte
	Headers           []kmsg.Header
}

// Batch is a decoded record batch.
type Batch struct {
	FirstOffset     int64
	LastOffsetDelta int32
	LeaderEpoch     int32
	Attributes      int16
	MaxTimestamp    int64
	ProducerID      int64
	ProducerEpoch   int16
	FirstSequence   int32
	Records         []Record
	// Defect says why the batch could not be decoded.
	Defect string
}

// NewBatch returns a batch of these records, without a producer id. It numbers the records, and
// sets the timestamps that are zero to PastMs.
func NewBatch(records ...Record) Batch {
	batch := Batch{LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, MaxTimestamp: -1}
	for index, record := range records {
		if record.Offset = int64(index); record.Timestamp == 0 {
			record.Timestamp = PastMs
		}
		batch.MaxTimestamp = max(batch.MaxTimestamp, record.Timestamp)
		batch.Records = append(batch.Records, record)
	}
	batch.LastOffsetDelta = int32(len(records) - 1)
	return batch
}

// Encode returns the batch in format version 2, compressed as its attributes say.
func (b Batch) Encode() []byte {
	header := kmsg.RecordBatch{
		FirstOffset: b.FirstOffset, PartitionLeaderEpoch: b.LeaderEpoch, Magic: 2, Attributes: b.Attributes,
		LastOffsetDelta: b.LastOffsetDelta, MaxTimestamp: b.MaxTimestamp, ProducerID: b.ProducerID,
		ProducerEpoch: b.ProducerEpoch, FirstSequence: b.FirstSequence, NumRecords: int32(len(b.Records)),
	}
	for index, record := range b.Records {
		if index == 0 {
			header.FirstTimestamp = record.Timestamp
		}
		encoded := kmsg.Record{
			TimestampDelta64: record.Timestamp - header.FirstTimestamp, OffsetDelta: int32(record.Offset - b.FirstOffset),
			Key: record.Key, Value: record.Value, Headers: record.Headers,
		}
		// The first byte is the length, which is still zero.
		body := encoded.AppendTo(nil)[1:]
		header.Records = append(binary.AppendVarint(header.Records, int64(len(body))), body...)
	}
	header.Records = compress(b.Attributes&codecMask, header.Records)
	return Seal(header.AppendTo(nil))
}

// Seal sets the length and the checksum of an encoded batch.
func Seal(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[lengthEnd-4:], uint32(len(batch)-lengthEnd))
	binary.BigEndian.PutUint32(batch[crcAt:], crc32.Checksum(batch[crcEnd:], castagnoli))
	return batch
}

// DecodeBatches decodes the complete batches. Like a client, it ignores a truncated last batch,
// which Kafka sends when a size limit falls inside it.
func DecodeBatches(data []byte) []Batch {
	var batches []Batch
	for len(data) >= lengthEnd {
		size := lengthEnd + int(binary.BigEndian.Uint32(data[lengthEnd-4:]))
		if size > len(data) {
			break
		}
		batches = append(batches, decodeBatch(data[:size]))
		data = data[size:]
	}
	return batches
}

func decodeBatch(data []byte) Batch {
	var header kmsg.RecordBatch
	if len(data) < headerSize || data[magicAt] != 2 || header.ReadFrom(data) != nil {
		return Batch{Defect: fmt.Sprintf("%d bytes that are not a batch of version 2", len(data))}
	}
	batch := Batch{
		FirstOffset: header.FirstOffset, LastOffsetDelta: header.LastOffsetDelta, LeaderEpoch: header.PartitionLeaderEpoch,
		Attributes: header.Attributes, MaxTimestamp: header.MaxTimestamp, ProducerID: header.ProducerID,
		ProducerEpoch: header.ProducerEpoch, FirstSequence: header.FirstSequence,
	}
	body, err := decompress(header.Attributes&codecMask, header.Records)
	for err == nil && len(body) > 0 {
		var record kmsg.Record
		length, read := binary.Varint(body)
		if read <= 0 || length < 0 || length > int64(len(body)-read) {
			err = io.ErrUnexpectedEOF
		} else if err = record.ReadFrom(body[:read+int(length)]); err == nil {
			body = body[read+int(length):]
			timestamp := header.FirstTimestamp + record.TimestampDelta64
			if header.Attributes&LogAppendTimeFlag != 0 {
				timestamp = header.MaxTimestamp
			}
			offset := header.FirstOffset + int64(record.OffsetDelta)
			batch.Records = append(batch.Records, Record{offset, timestamp, record.Key, record.Value, record.Headers})
		}
	}
	if err != nil {
		batch.Defect = err.Error()
	} else if uint32(header.CRC) != crc32.Checksum(data[crcEnd:], castagnoli) {
		batch.Defect = "the checksum is wrong"
	} else if int(header.NumRecords) != len(batch.Records) {
		batch.Defect = fmt.Sprintf("the header counts %d records", header.NumRecords)
	}
	return batch
}

func compress(codec int16, data []byte) []byte {
	var buffer bytes.Buffer
	var writer io.WriteCloser
	switch codec {
	case Gzip:
		writer, _ = gzip.NewWriterLevel(&buffer, gzip.BestSpeed)
	case LZ4:
		frames := lz4.NewWriter(&buffer)
		frames.Apply(lz4.BlockSizeOption(lz4.Block64Kb))
		writer = frames
	case Snappy:
		// Java frames its snappy blocks and librdkafka does not, so both forms are sent.
		if len(data)%2 == 0 {
			return xerial.Encode(nil, data)
		}
		return snappy.Encode(nil, data)
	case Zstd:
		return zstdEncoder.EncodeAll(data, nil)
	default:
		return data
	}
	writer.Write(data)
	writer.Close()
	return buffer.Bytes()
}

func decompress(codec int16, data []byte) ([]byte, error) {
	switch codec {
	case Gzip:
		reader, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(reader)
	case Snappy:
		return xerial.Decode(data)
	case LZ4:
		return io.ReadAll(lz4.NewReader(bytes.NewReader(data)))
	case Zstd:
		return zstdDecoder.DecodeAll(data, nil)
	}
	return data, nil
}
