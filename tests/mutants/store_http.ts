/** These mutants affect the HTTP routes of the key-value store, and the scraping of metrics. */

import type { Mutant } from "./mutant.ts";

const ROUTES = "tests/queue/http/store_routes_test.ts";
const SCRAPE = "tests/queue/http/scrape_restart_test.ts";

export const storeHttpMutants: readonly Mutant[] = [
  {
    name: "probe-trusts-old-connection",
    file: "lib/queue/client/connection/probe.ts",
    find: 'code === "connection_closed"',
    put: 'code === "cancelled"',
    breaks: "The first scrape after a power failure reports the restarted server as down.",
    killers: [SCRAPE],
  },
  {
    name: "probe-waits-for-backoff",
    file: "lib/queue/client/connection/probe.ts",
    find: "skipsBackoff: true",
    put: "skipsBackoff: false",
    breaks: "A scrape reports a restarted server as down because an earlier dial has failed.",
    killers: [SCRAPE],
  },
  {
    name: "if-match-compares-weakly",
    file: "lib/queue/http/preconditions.ts",
    find: '(!weak || name === "If-None-Match")',
    put: "true",
    breaks: "A weak ETag satisfies If-Match.",
    killers: [ROUTES],
  },
  {
    name: "http-fence-needs-no-grant",
    file: "lib/queue/http/store_routes.ts",
    find: "if (fence !== undefined)",
    put: "if (false)",
    breaks: "A user learns the revision of a key that it may not read.",
    killers: [ROUTES],
  },
  {
    name: "repeated-lock-request-unconfirmed",
    file: "lib/queue/http/store_routes.ts",
    find: "await kv.renew(input.key, { ttlMs, ifRevision: revision, timeoutMs });",
    put: "",
    breaks: "A repeated request is granted a lock that has passed to another holder.",
    killers: [ROUTES],
  },
  {
    name: "repeated-lock-renewal-deduplicated",
    file: "lib/queue/http/store_routes.ts",
    find: "? undefined : options.requestId;",
    put: "? options.requestId : options.requestId;",
    breaks: "A repeated renewal succeeds for a lock that has expired.",
    killers: [ROUTES],
  },
  {
    name: "list-ignores-changes-between-pages",
    file: "lib/queue/client/store/kv_listing.ts",
    find: "await this.advanceTo(page.revision);",
    put: "",
    breaks: "A list of several pages shows a state that never existed.",
    killers: ["tests/queue/client/kv_listing_test.ts"],
  },
  {
    name: "watch-skips-its-own-evicted-changes",
    file: "lib/apps/kv/evicted_keys.ts",
    find: "if (matches(this.keys[at])) return true;",
    put: "",
    breaks: "A watcher that has fallen behind misses changes without an error.",
    killers: ["tests/apps/kv/serving_test.ts"],
  },
  {
    name: "watch-ends-for-other-keys",
    file: "lib/apps/kv/watch_service.ts",
    find: "position = machine.skipEvicted(matches, position);",
    put: "",
    breaks: "Large writes to other keys end a watch that is up to date.",
    killers: ["tests/apps/kv/serving_test.ts"],
  },
  {
    name: "watch-outlives-grant",
    file: "lib/queue/http/store_watch.ts",
    find: "        authorize();",
    put: "",
    breaks: "A watcher receives changes after its grant was revoked.",
    killers: ["tests/queue/http/store_watch_test.ts"],
  },
];
