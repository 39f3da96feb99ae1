/** These mutants break the guards around certificates, sessions and the audit log. */

import type { Mutant } from "./mutant.ts";

const TLS_TEST = "tests/cli/server_tls_test.ts";
const SESSION_TEST = "tests/gateways/http/proxy_test.ts";

export const certificateMutants: readonly Mutant[] = [
  {
    name: "reload-keeps-old-cas",
    file: "lib/cli/credentials/server_tls.ts",
    find: "this.secure.trust(authorities);",
    put: "",
    breaks: "A change of the CA cuts servers off.",
    killers: [TLS_TEST],
  },
  {
    name: "corrected-certificate-stays-reported",
    file: "lib/consensus/net/tls/tls.ts",
    find: "(await this.dialAndClearRejection(dialled, signal, address)).close();",
    put: "",
    breaks: "A healthy cluster is reported as being in trouble.",
    killers: [TLS_TEST],
  },
  {
    name: "session-outlives-password",
    file: "lib/gateways/http/server/sessions.ts",
    find: "this.mac(`${claims}.${secret}`)",
    put: "this.mac(claims)",
    breaks: "A session stays valid after its user has got a new password.",
    killers: [SESSION_TEST],
  },
  {
    name: "stream-outlives-session",
    file: "lib/gateways/http/router.ts",
    find: "clock.wallMs() >= expiresAtMs",
    put: "false",
    breaks: "A browser keeps reading an open stream after its session has expired.",
    killers: [SESSION_TEST],
  },
];
