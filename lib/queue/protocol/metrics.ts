/** The method by which a manager asks any server of the cluster for its metrics. */

import * as t from "../../base/codec.ts";
import type { MetricFamily, MetricType, Sample } from "../../base/metrics.ts";
import { pack, unpack } from "../../base/msgpack.ts";
import { readMethod } from "./method.ts";

/** Any number, which MessagePack carries as it is. */
const number: t.Codec<number> = {
  encode: (value) => value,
  decode: (packed) => typeof packed === "number" ? packed : NaN,
};

const families = t.list(t.record<MetricFamily>({
  name: t.label,
  type: t.word<MetricType>("counter", "gauge", "histogram"),
  help: t.text,
  samples: t.list(t.record<Sample>({ suffix: t.label, labels: t.list(t.text), value: number })),
}));
/** Samples of the largest broker, each of some values: the frame itself bounds the bytes. */
const MOST_VALUES = 4 * 1024 * 1024;

/** Packed apart: a frame may hold fewer values than a broker with a thousand partitions has. */
const packedFamilies: t.Codec<readonly MetricFamily[]> = {
  encode: (value) => pack(families.encode(value)),
  decode: (packed, thing) =>
    families.decode(unpack(t.binary.decode(packed, thing), MOST_VALUES), thing),
};

export const metricsMethod = readMethod("process.metrics", {
  /** Name of the caller; only for the log. */
  asker: t.label,
}, { families: packedFamilies });
