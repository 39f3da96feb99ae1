/** How far groups are behind, as pages and `trilog explain` say it. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import type { MetricFamily } from "../../../lib/base/metrics.ts";
import { GroupLags } from "../../../lib/tools/dashboard/group_lags.ts";
import { evidenceOf, type GroupLag } from "../../../lib/tools/explain/evidence.ts";
import { explainLags, lagsIn, ofLivingGroups } from "../../../lib/tools/explain/lagging.ts";
import { cluster } from "../../queue/manager/status_fixture.ts";
import { gauge } from "./managers.ts";

/** What the leader of `orders/PARTITION` counts of the group `billing`. */
function families(partition: string, messages: number, seconds: number): MetricFamily[] {
  const labels = ["group", "billing", "topic", "orders", "partition", partition];
  const lag = gauge("trilog_group_lag", messages, labels);
  return [lag, gauge("trilog_group_lag_seconds", seconds, labels)];
}

const behind = { group: "billing", topic: "orders" };

Deno.test("a lag is all messages and the longest wait, and grows, stays or shrinks", () => {
  const trendAfter = (secondsLater: number) => {
    const lags = new GroupLags();
    lags.take(lagsIn([...families("0", 5, 60)]), 0);
    lags.take(lagsIn([...families("1", 2, 100)]), 0);
    const first = lags.at(0, new Set());
    assertEquals(first, [{ ...behind, messages: 7, waitedMs: 100_000, trend: null }]);
    lags.take(lagsIn(families("1", 2, secondsLater)), 12_000);
    return lags.at(12_000, new Set(["orders/0", "orders/1"]))[0].trend;
  };
  assertEquals([112, 101, 20].map(trendAfter), ["grows", "steady", "shrinks"]);
});

Deno.test("without a leader a group goes on to wait; with one it may have gone", () => {
  const lags = new GroupLags();
  lags.take(lagsIn(families("0", 5, 60)), 0);
  assertEquals(lags.at(30_000, new Set())[0].waitedMs, 90_000);
  assertEquals(lags.at(31_000, new Set(["orders/0"])), []);
});

Deno.test("only a group with members that is long behind and does not catch up is suspect", () => {
  const lag = (more: Partial<GroupLag>): GroupLag => {
    return { ...behind, messages: 9, waitedMs: 240_000, trend: "grows", ...more };
  };
  const found = (more: Partial<GroupLag>) =>
    explainLags(evidenceOf(cluster(), { lags: [lag(more)] }));
  const [{ text, command }] = found({});
  assertEquals(text, "Group billing is 4m 0s behind in orders, and falls further behind");
  assertStringIncludes(command!, "trilog group describe billing --bootstrap ");
  assertEquals([found({ trend: "shrinks" }), found({ waitedMs: 5_000 })], [[], []]);
  assertEquals(ofLivingGroups([lag({})], [{ name: "billing", members: 0 }]), []);
});
