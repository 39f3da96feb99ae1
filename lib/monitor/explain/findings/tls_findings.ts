/** PURE. This module reports certificates that expire or are rejected, and `--allow-plaintext`. */

import { listed } from "../../../base/text/listed.ts";
import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { counted, roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { Evidence, Finding, TlsReport } from "../evidence.ts";

/** The advice covers every system, because the server may run on another one than `explain`. */
const RELOAD = "SIGHUP makes a server reload these files, and on Windows it does so by itself";

const EXPIRIES = [
  {
    field: "certificateMs",
    code: "certificate_expires_soon",
    owner: "The certificate of",
    advice: `Replace the files of --tls-cert and --tls-key. ${RELOAD}`,
  },
  {
    field: "authorityMs",
    code: "ca_expires_soon",
    owner: "The CA of the certificate of",
    advice: "Add a new CA to the CA files of all servers and clients, and then give the server a " +
      `certificate from it. ${RELOAD}`,
  },
] as const;

export function tlsReportIn(families: readonly MetricFamily[]): TlsReport {
  const samplesOf = (name: string) =>
    families.find((one) => one.name === `trilog_tls_${name}`)?.samples ?? [];
  const valueOf = (name: string) => samplesOf(name).at(0)?.value;
  return {
    certificateMs: 1_000 * (valueOf("certificate_expires_in_seconds") ?? Infinity),
    authorityMs: 1_000 * (valueOf("ca_expires_in_seconds") ?? Infinity),
    allowsPlaintext: valueOf("plaintext_allowed") === 1,
    plaintextConnections: valueOf("plaintext_connections") ?? 0,
    rejections: samplesOf("rejected_certificate").filter(({ value }) => value === 1)
      .map(({ labels }) => ({
        address: labelOf(labels, "address"),
        reason: labelOf(labels, "reason"),
      })),
  };
}

export function explainTls(evidence: Evidence): Finding[] {
  return [...evidence.contacts].flatMap(([id, { tls, ageMs }]) => {
    if (tls === undefined) return [];
    const statements = [
      ...rejectionStatements(id, tls, evidence),
      ...expiryStatements(id, tls),
      ...plaintextStatements(id, tls),
    ];
    const fact = `${id} reported this in its metrics`;
    return statements.map((one) => ({ ...one, subject: id, fact, ageMs, command: null }));
  });
}

/**
 * Returns the advice for a running server that is cut off by a rejected certificate, its own or
 * another's. Returns null if there is no sign of that.
 */
export function certificateAdvice(id: string, evidence: Evidence): string | null {
  const { failure = null, isCertificateRejected } = evidence.contacts.get(id) ?? {};
  if (isCertificateRejected) {
    return `${id} is running, but ${failure}. Correct its certificate, or the CA file with ` +
      `which it is checked. ${RELOAD}`;
  }
  if (failure !== null) return null;
  for (const [rejecter, { tls }] of evidence.contacts) {
    for (const { address, reason } of tls?.rejections ?? []) {
      const owner = serverAt(address, evidence);
      if (id !== rejecter && id !== owner) continue;
      return `${rejecter} rejects the certificate of ${owner}, because ${reason}. ` +
        correction(rejecter, [owner]);
    }
  }
  return null;
}

type Statement = Pick<Finding, "code" | "level" | "text" | "advice">;

function expiryStatements(id: string, tls: TlsReport): Statement[] {
  return EXPIRIES.filter(({ field, code }) => tls[field] < 1_000 * FINDINGS[code].threshold)
    .map(({ field, code, owner, advice }) => {
      const distance = roundedDuration(Math.abs(tls[field]));
      return tls[field] > 0
        ? { ...codeAndLevel(code), text: `${owner} ${id} expires in ${distance}`, advice }
        : {
          ...codeAndLevel("certificate_expired"),
          text: `${owner} ${id} expired ${distance} ago, so new connections to ${id} fail`,
          advice,
        };
    });
}

function rejectionStatements(id: string, tls: TlsReport, evidence: Evidence): Statement[] {
  return [...Map.groupBy(tls.rejections, ({ reason }) => reason)].map(([reason, rejections]) => {
    const owners = rejections.map(({ address }) => serverAt(address, evidence)).sort();
    return {
      ...codeAndLevel("certificate_rejected"),
      text: `${id} cannot connect to ${listed(owners)}. It rejects the certificate, because ` +
        reason,
      advice: correction(id, owners),
    };
  });
}

function plaintextStatements(id: string, tls: TlsReport): Statement[] {
  if (!tls.allowsPlaintext) return [];
  return [{
    ...codeAndLevel("plaintext_allowed"),
    text: `${id} runs with --allow-plaintext, and has ` +
      `${counted(tls.plaintextConnections, "open connection")} without TLS`,
    advice: "Switch the clients and servers that its log names to TLS. Then restart it without " +
      "the flag",
  }];
}

function correction(rejecter: string, owners: readonly string[]): string {
  return `Correct the CA file of ${rejecter} or the certificate of ${listed(owners)}. ${RELOAD}`;
}

function serverAt(address: string, { status: { managers, brokers } }: Evidence): string {
  return [...managers, ...brokers].find((server) => server.address === address)?.id ?? address;
}
