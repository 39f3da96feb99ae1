/** These mutants affect the grants of the HTTP routes of the key-value store. */

import type { Mutant } from "./mutant.ts";

const ROUTES = "tests/gateways/http/store_routes_test.ts";

export const storeHttpMutants: readonly Mutant[] = [
  {
    name: "http-fence-needs-no-grant",
    file: "lib/gateways/http/routes/store_routes.ts",
    find: "if (fence !== undefined)",
    put: "if (false)",
    breaks: "A user learns the revision of a key that it may not read.",
    killers: [ROUTES],
  },
  {
    name: "watch-outlives-grant",
    file: "lib/gateways/http/routes/store_watch.ts",
    find: "        authorize();",
    put: "",
    breaks: "A watcher receives changes after its grant was revoked.",
    killers: ["tests/gateways/http/store_watch_test.ts"],
  },
];
