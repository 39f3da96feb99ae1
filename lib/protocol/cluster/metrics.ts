/**
 * This module declares the method with which a manager fetches the metrics of any server in the
 * cluster.
 */

import * as t from "../../base/encoding/codec.ts";
import type { MetricFamily, MetricType, Sample } from "../../base/metrics.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import { readMethod } from "../method.ts";

/** The codec for any number, which MessagePack encodes natively. */
const number: t.Codec<number> = {
  encode: (value) => value,
  decode: (packed) => typeof packed === "number" ? packed : NaN,
};

const checkedSample = t.record<Sample>({ suffix: t.label, labels: t.list(t.text), value: number });

/** The same format without copies of the labels, because a broker has thousands of samples. */
const sample: t.Codec<Sample> = {
  encode: ({ suffix, labels, value }) => [suffix, labels, value],
  decode(packed, description) {
    if (Array.isArray(packed) && packed.length === 3) {
      const [suffix, labels, value] = packed;
      if (suffix === "" && typeof value === "number" && areTexts(labels)) {
        return { suffix, labels, value };
      }
    }
    return checkedSample.decode(packed, description);
  },
};

function areTexts(packed: Packable): packed is readonly string[] {
  return Array.isArray(packed) && packed.every((item) => typeof item === "string");
}

const families = t.list(t.record<MetricFamily>({
  name: t.label,
  type: t.word<MetricType>("counter", "gauge", "histogram"),
  help: t.text,
  samples: t.list(sample),
}));
/**
 * The maximum number of values, which is enough for all samples of the largest broker. The frame
 * limits the size in bytes.
 */
const MAX_VALUES = 4 * 1024 * 1024;

/**
 * The metrics are packed into a nested binary value, because a broker with a thousand partitions
 * has more values than a frame allows.
 */
const packedFamilies: t.Codec<readonly MetricFamily[]> = {
  encode: (value) => pack(families.encode(value)),
  decode: (packed, description) =>
    families.decode(unpack(t.binary.decode(packed, description), MAX_VALUES), description),
};

export const metricsMethod = readMethod("process.metrics", {
  /** The name of the caller, which is used only for logging. */
  asker: t.label,
}, { families: packedFamilies });
