/** PURE. This module defines the findings about certificates and TLS. */

import { limits } from "../../../base/limits.ts";
import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

const DAY_SECONDS = 86_400;
const WARNING_SECONDS = limits.certificateWarningMs / 1_000;
const WARNING_DAYS = WARNING_SECONDS / DAY_SECONDS;

const secondsLeft = (owner: "certificate" | "ca") =>
  `min by (job, server) (trilog_tls_${owner}_expires_in_seconds)`;

export const TLS_FINDINGS = {
  certificate_expires_soon: {
    level: "warning",
    meaning: `A server's certificate expires in less than ${WARNING_DAYS} days.`,
    threshold: WARNING_SECONDS,
    alert: {
      name: "TrilogCertificateExpiresSoon",
      expression: [secondsLeft("certificate"), `  > 0 < ${WARNING_DAYS} * ${DAY_SECONDS}`],
      duration: null,
      severity: "warning",
      summary: "The certificate of {{ $labels.server }} expires in {{ $value | humanizeDuration }}",
      description: `A server's certificate expires in less than ${WARNING_DAYS} days. Replace ` +
        "the files of `--tls-cert` and `--tls-key`, and send the server SIGHUP.",
    },
  },
  ca_expires_soon: {
    level: "warning",
    meaning: `The CA of a server's certificate expires in less than ${WARNING_DAYS} days.`,
    threshold: WARNING_SECONDS,
    alert: {
      name: "TrilogCaExpiresSoon",
      expression: [secondsLeft("ca"), `  > 0 < ${WARNING_DAYS} * ${DAY_SECONDS}`],
      duration: null,
      severity: "warning",
      summary: "The CA of {{ $labels.server }} expires in {{ $value | humanizeDuration }}",
      description: `The CA of a server's certificate expires in less than ${WARNING_DAYS} days. ` +
        "Change the CA. Begin early, because every client needs the new one.",
    },
  },
  certificate_expired: {
    level: "trouble",
    meaning: "A server's certificate or its CA has expired.",
    alert: {
      name: "TrilogCertificateHasExpired",
      expression: [`${secondsLeft("certificate")} <= 0`, `or ${secondsLeft("ca")} <= 0`],
      duration: null,
      severity: "critical",
      summary: "The certificate of {{ $labels.server }} or its CA has expired",
      description: "Open connections to a server keep working, but new ones fail. Replace the " +
        "expired certificate, and send the server SIGHUP.",
    },
  },
  certificate_rejected: {
    level: "trouble",
    meaning: "A server cannot connect to another one, because it rejects that one's certificate.",
    alert: {
      name: "TrilogCertificateIsRejected",
      expression: ["max by (job, server, address) (trilog_tls_rejected_certificate) == 1"],
      duration: "1m",
      severity: "critical",
      summary: "Server {{ $labels.server }} rejects the certificate at {{ $labels.address }}",
      description: "A server cannot connect to another one, because it rejects that one's " +
        "certificate. `trilog explain` gives the reason. Correct the certificate or the CA file, " +
        "and send SIGHUP.",
    },
  },
  plaintext_allowed: {
    level: "warning",
    meaning: "A server runs with `--allow-plaintext`, so it also accepts connections without TLS.",
    alert: {
      name: "TrilogPlaintextIsAllowed",
      expression: ["max by (job, server) (trilog_tls_plaintext_allowed) == 1"],
      duration: "15m",
      severity: "warning",
      summary: "Server {{ $labels.server }} accepts connections without TLS",
      description: "A server runs with `--allow-plaintext`. Switch the remaining clients and " +
        "servers to TLS, and then restart it without the flag.",
    },
  },
} as const satisfies FindingDefinitions;
