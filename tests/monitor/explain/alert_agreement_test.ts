/**
 * These tests check that `explain` reports a finding in exactly those cases in which its alert
 * fires, and that an advance warning leaves a cluster healthy.
 */

import { assert, assertEquals } from "@std/assert";
import { labelledMetric, METRICS } from "../../../lib/base/metric_catalog.ts";
import { FINDINGS } from "../../../lib/monitor/explain/catalog/mod.ts";
import { contactOutcome, reportsIn } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf, isProblem } from "../../../lib/monitor/explain/evidence.ts";
import { findingLines } from "../../../lib/consensus/diagnosis/format_findings.ts";
import { allJobReports } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { STORE_PARTITION } from "../../../lib/protocol/store.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";
import { ALERT_CASES, DEFAULT_LABELS, type Situation } from "../../reference/alert_cases.ts";

const SERVERS = ["s1", "s2", "s3"];
const REPLICAS = SERVERS.map((id) => `r-${id}`);
const PLACEMENT = { leader: REPLICAS[0], replicas: REPLICAS, voters: REPLICAS };
const STATUS = cluster({
  brokers: SERVERS.map((id) => broker(id)),
  partitions: [
    partition({ ...PLACEMENT, topic: "t" }),
    partition({ ...PLACEMENT, topic: COORDINATOR_TOPIC, partition: STORE_PARTITION }),
  ],
});

/** The series that a server exports together with those that the cases name. */
const ALWAYS_EXPORTED = {
  trilog_jobs_workers: "1x1",
  trilog_jobs_without_group: "1x1",
  trilog_memory_budget_bytes: "1x1",
};

/** Returns the evidence of a healthy cluster whose servers report the metrics of a situation. */
function evidenceIn(situation: Situation) {
  const series = Object.entries({ ...ALWAYS_EXPORTED, ...situation })
    .map(([selector, values]) => {
      const given = [...selector.matchAll(/(\w+)="(.*?)"/g)].map(([, key, value]) => [key, value]);
      const labels = { ...DEFAULT_LABELS, ...Object.fromEntries(given) };
      const [, first, step = 0, count] = /^(.*?)(?:\+(.*))?x(\d+)$/.exec(values)!;
      return { name: selector.split("{")[0], labels, value: +first + +step * +count };
    });
  const contacts = new Map(SERVERS.map((id) => {
    const byName = Map.groupBy(series.filter(({ labels }) => labels.server === id), (s) => s.name);
    const families = [...byName].map(([name, samples]) =>
      labelledMetric(
        name,
        samples.map((
          { labels, value },
        ) => [METRICS[name].labels.map((label) => labels[label] ?? "0"), value]),
      )
    );
    return [id, { failure: null, ageMs: 0, ...reportsIn(id, families) }];
  }));
  return evidenceOf(STATUS, { contacts, jobs: allJobReports(contacts.values()) });
}

/** In a situation that has only just changed, an alert is pending and its finding is reported. */
const isSteady = (situation: Situation) => !Object.values(situation).join().includes(" ");

Deno.test("a finding is reported exactly when its alert fires", () => {
  for (const [name, alertCase] of Object.entries(ALERT_CASES)) {
    const { fires, alsoFires = [], silent, hasOtherEvidence } = alertCase;
    if (hasOtherEvidence) continue;
    for (const situation of [fires, ...alsoFires, ...silent].filter(isSteady)) {
      const isReported = explainSubject("cluster", evidenceIn(situation))
        .some(({ code }) => FINDINGS[code].alert?.name === name);
      assertEquals(isReported, !silent.includes(situation), `${name} ${JSON.stringify(situation)}`);
    }
  }
});

Deno.test("a critical alert belongs to a finding for which explain fails", () => {
  for (const [code, finding] of Object.entries(FINDINGS)) {
    assert(finding.alert?.severity !== "critical" || isProblem(finding), code);
  }
});

Deno.test("an advance warning follows the finding that says HEALTHY, and is no problem", () => {
  const evidence = evidenceIn(ALERT_CASES.TrilogConsumersLag.fires);
  for (const subject of ["cluster", "t"]) {
    const findings = explainSubject(subject, evidence);
    assertEquals([findings[0].code, findings.at(-1).code], ["healthy", "consumers_backlog"]);
    assertEquals(findings.filter(isProblem), []);
    assert(
      findingLines(findings, 100).includes("WARNING: Group g has not consumed 1,001 messages."),
    );
  }
});

Deno.test("the diagnosis of a server includes the findings in its own metrics", () => {
  const evidence = evidenceIn(ALERT_CASES.TrilogDiskIsLow.fires);
  const codesOf = (server: string) => explainSubject(server, evidence).map(({ code }) => code);
  assertEquals([codesOf("s1"), codesOf("s2")], [["disk_low"], ["healthy"]]);
});

Deno.test("a nearly full disk and a compaction that lacks space leave the cluster healthy", () => {
  for (const name of ["TrilogDiskIsNearlyFull", "TrilogCompactionLacksSpace"]) {
    const findings = explainSubject("cluster", evidenceIn(ALERT_CASES[name].fires));
    assertEquals(findings.map(({ level }) => level), ["fine", "warning"]);
  }
});

Deno.test("a certificate that expires soon and --allow-plaintext leave the cluster healthy", () => {
  const names = ["TrilogCertificateExpiresSoon", "TrilogCaExpiresSoon", "TrilogPlaintextIsAllowed"];
  for (const name of names) {
    const findings = explainSubject("cluster", evidenceIn(ALERT_CASES[name].fires));
    assertEquals(findings.map(({ level }) => level), ["fine", "warning"]);
  }
});

Deno.test("a rejected certificate is blamed instead of the network or a hung process", () => {
  const { address } = STATUS.brokers[1];
  const byPeer = evidenceIn({ [`trilog_tls_rejected_certificate{address="${address}"}`]: "1x1" });
  const byClient = evidenceIn({});
  const outcome = contactOutcome(new Error("invalid peer certificate: UnknownIssuer"));
  byClient.contacts.set("s2", { ...outcome, ageMs: 0, freeBytes: null });
  const brokers = STATUS.brokers.map((one) => one.id === "s2" ? { ...one, alive: false } : one);
  for (const evidence of [byPeer, byClient]) {
    const [{ advice }] = explainSubject("s2", { ...evidence, status: { ...STATUS, brokers } });
    assert(/certificate/.test(advice) && !/network|suspended/.test(advice), advice);
  }
});
