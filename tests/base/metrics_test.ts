/** These tests check histograms, the merging of metrics and the Prometheus text format. */

import { assertEquals } from "@std/assert";
import {
  Histogram,
  histogramSamples,
  LATENCY_BOUNDS_SECONDS,
  prometheusText,
  sumFamilies,
} from "../../lib/base/metrics.ts";
import { singleSampleFamily } from "./metric_family.ts";

Deno.test("a histogram's buckets are cumulative and include their bound", () => {
  const histogram = new Histogram();
  for (const durationMs of [0, 0.05, 0.051, 1, 60_000]) histogram.observeMs(durationMs);
  const samples = histogramSamples(histogram, ["a", "b"]);
  const bucket = (edge: string) => samples.find(({ labels }) => labels[3] === edge)?.value;
  assertEquals([bucket("0.00005"), bucket("0.0001"), bucket("0.001"), bucket("10")], [2, 3, 4, 4]);
  assertEquals(bucket("+Inf"), 5);
  assertEquals(samples.length, LATENCY_BOUNDS_SECONDS.length + 3);
  const [sum, count] = samples.slice(-2);
  assertEquals([sum.suffix, count.suffix, count.value], ["_sum", "_count", 5]);
  assertEquals(Math.round(sum.value * 1e6), 60_001_101);
});

Deno.test("the families of several servers appear under one name", () => {
  const of = (server: string, value: number) => (
    { labels: ["server", server], family: singleSampleFamily("gauge", "x", "An x.", value) }
  );
  assertEquals(
    prometheusText([of("a", 1), of("b", 2)]),
    "# HELP x An x.\n# TYPE x gauge\n" + 'x{server="a"} 1\nx{server="b"} 2\n',
  );
});

Deno.test("samples with equal names and labels are added together", () => {
  const [x, y] = ["x", "y"].map((name) => singleSampleFamily("counter", name, "Help.", 3));
  const labelled = { ...x, samples: [{ suffix: "", labels: ["a", "b"], value: 1 }] };
  assertEquals(
    sumFamilies([x, y, labelled, x]).map((family) => prometheusText([{ labels: [], family }])),
    [
      '# HELP x Help.\n# TYPE x counter\nx 6\nx{a="b"} 1\n',
      "# HELP y Help.\n# TYPE y counter\ny 3\n",
    ],
  );
});

Deno.test("labels and help are escaped", () => {
  const family = singleSampleFamily("gauge", "x", "a\\b\nc", 1);
  assertEquals(
    prometheusText([{ labels: ["name", 'say "a\\b"\n', "c", '"', "d", "\\", "e", "\n"], family }]),
    "# HELP x a\\\\b\\nc\n# TYPE x gauge\n" +
      'x{name="say \\"a\\\\b\\"\\n",c="\\"",d="\\\\",e="\\n"} 1\n',
  );
});
