/** These mutants affect the HTTP routes of the key-value store, and the scraping of metrics. */

import type { Mutant } from "./mutant.ts";

const SCRAPE = "tests/queue/http/scrape_restart_test.ts";

export const storeHttpMutants: readonly Mutant[] = [
  {
    name: "probe-trusts-old-connection",
    file: "lib/queue/client/probe.ts",
    find: 'code === "connection_closed"',
    put: 'code === "cancelled"',
    breaks: "The first scrape after a power failure reports the restarted server as down.",
    killers: [SCRAPE],
  },
  {
    name: "probe-waits-for-backoff",
    file: "lib/queue/client/probe.ts",
    find: "skipsBackoff: true",
    put: "skipsBackoff: false",
    breaks: "A scrape reports a restarted server as down because an earlier dial has failed.",
    killers: [SCRAPE],
  },
];
