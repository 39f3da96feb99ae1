/** These tests check the consumer lag that the dashboard and `trilog explain` report. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import type { MetricFamily } from "../../../lib/base/metrics.ts";
import { GroupLags } from "../../../lib/monitor/dashboard/group_lags.ts";
import { evidenceOf, type GroupLag } from "../../../lib/monitor/explain/evidence.ts";
import {
  explainLags,
  explainRetainedMessages,
  lagsIn,
  lagsOfActiveGroups,
} from "../../../lib/monitor/explain/findings/lagging.ts";
import { cluster } from "../../manager/status_fixture.ts";
import { gauge } from "./managers.ts";

/** Returns the metrics that the leader of `orders/PARTITION` reports for the group `billing`. */
function families(partition: string, messages: number, seconds: number): MetricFamily[] {
  const labels = ["group", "billing", "topic", "orders", "partition", partition];
  const lag = gauge("trilog_group_lag", messages, labels);
  return [lag, gauge("trilog_group_lag_seconds", seconds, labels)];
}

const behind = { group: "billing", topic: "orders" };

Deno.test("a lag has the total of messages, the longest wait, and a trend", () => {
  const trendAfter = (secondsLater: number) => {
    const lags = new GroupLags();
    lags.record(lagsIn([...families("0", 5, 60)]), 0);
    lags.record(lagsIn([...families("1", 2, 100)]), 0);
    const first = lags.current(0, new Set());
    assertEquals(first, [{ ...behind, messages: 7, waitedMs: 100_000, trend: null }]);
    lags.record(lagsIn(families("1", 2, secondsLater)), 12_000);
    return lags.current(12_000, new Set())[0].trend;
  };
  assertEquals([112, 101, 20].map(trendAfter), ["grows", "steady", "shrinks"]);
});

Deno.test("a lag keeps growing while its partition has no leader, and expires once it has one or is deleted", () => {
  const lags = new GroupLags();
  lags.record(lagsIn(families("0", 5, 60)), 0);
  assertEquals(lags.current(30_000, new Set(["orders/0"]))[0].waitedMs, 90_000);
  assertEquals(lags.current(31_000, new Set()), []);
});

Deno.test("a group is suspect only if it has members, has lagged for long and is not catching up", () => {
  const lag = (more: Partial<GroupLag>): GroupLag => {
    return { ...behind, messages: 9, waitedMs: 240_000, trend: "grows", ...more };
  };
  const found = (more: Partial<GroupLag>) =>
    explainLags(evidenceOf(cluster(), { lags: [lag(more)] }));
  const [{ text, command }] = found({});
  assertEquals(text, "Group billing is 4m 0s behind in orders, and is falling further behind");
  assertStringIncludes(command!, "trilog group describe billing --bootstrap ");
  assertEquals([found({ trend: "shrinks" }), found({ waitedMs: 5_000 })], [[], []]);
  assertEquals(lagsOfActiveGroups([lag({})], [{ name: "billing", members: 0 }]), []);
});

Deno.test("a group is named when an until-done topic has kept its messages for a day", () => {
  const found = (seconds: number, isUntilDone: boolean) => {
    const [lag, age] = families("0", 5, seconds);
    const retains = isUntilDone ? [{ ...lag, name: "trilog_group_retains_messages" }] : [];
    const contacts = new Map([["b1", { failure: null, lags: lagsIn([lag, age, ...retains]) }]]);
    return explainRetainedMessages(evidenceOf(cluster(), { contacts })).map(({ text }) => text);
  };
  assertEquals(found(86_400, true), ["Group billing keeps orders from deleting 5 messages"]);
  assertEquals([found(86_399, true), found(86_400, false)], [[], []]);
});
