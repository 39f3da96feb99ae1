/** These mutants make a command or a server hide a problem, or name the wrong one. */

import type { Mutant } from "./mutant.ts";

export const misleadingReportMutants: readonly Mutant[] = [
  {
    name: "watch-polls-with-used-up-timeout",
    file: "lib/apps/kv/client.ts",
    find: "Math.max(this.timeoutMs, MIN_POLL_MS)",
    put: "Math.max(this.timeoutMs, 400)",
    breaks: "After a slow start, `kv watch --after` never asks a server.",
    killers: ["tests/apps/kv/client_test.ts"],
  },
  {
    name: "store-hides-silent-managers",
    file: "lib/queue/client/store/kv_cluster.ts",
    find: "noRoute(access.managers.silence)",
    put: "noRoute()",
    breaks: "`kv` blames slow managers when nothing listens.",
    killers: ["tests/cli/kv_unreachable_test.ts"],
  },
  {
    name: "heading-of-children-is-unescaped",
    file: "lib/cli/job/job_timeline.ts",
    find: "printable(cell(name))",
    put: "cell(name)",
    breaks: "The name of a wait can reverse a line of `job show`.",
    killers: ["tests/cli/job_timeline_test.ts"],
  },
  {
    name: "no-proxy-star-omits-addresses",
    file: "lib/cli/work/deno_endpoint.ts",
    find: '"*,0.0.0.0/0,::/0"',
    put: '"*"',
    breaks: "Jobs go to the proxy although NO_PROXY is `*`.",
    killers: ["tests/cli/work_url_test.ts"],
  },
  {
    name: "skipped-mark-is-forgotten",
    file: "lib/consensus/multiraft/log_marks.ts",
    find: "isRequestedAgain: !replica.store.mark()",
    put: "isRequestedAgain: replica.store.mark() && false",
    breaks: "An idle log whose mark found a full disk never gets one.",
    killers: ["tests/consensus/multiraft/log_marks_test.ts"],
  },
  {
    name: "scanned-corruption-is-only-logged",
    file: "lib/consensus/multiraft/scrub.ts",
    find: "corruptIndexes.add(from);",
    put: "",
    breaks: "`explain` misses corruption that only the background scan has found.",
    killers: ["tests/queue/broker/salvage_test.ts"],
  },
  {
    name: "salvaged-jobs-stay-ready",
    file: "lib/queue/coordinator/work_groups/dispatch/partition_scan.ts",
    find: "this.lostRanges = ranges;",
    put: "",
    breaks: "Jobs that a salvage has lost count as ready until a worker runs.",
    killers: ["tests/queue/broker/salvage_test.ts"],
  },
  {
    name: "plain-port-is-silent-to-tls",
    file: "lib/consensus/net/connection.ts",
    find: "if (isTls(firstBytes)) this.close(reason);",
    put: "if (false) this.close(reason);",
    breaks: "A client with TLS takes a server without it for an unavailable one.",
    killers: ["tests/cli/tls_test.ts"],
  },
  {
    name: "omitted-result-blames-table",
    file: "lib/queue/coordinator/work_groups/results/result_tracker.ts",
    find: "=== timeMs) return omission.cause;",
    put: '=== timeMs) return "table";',
    breaks: "Once the disks have room again, `explain` blames the table of results.",
    killers: ["tests/server/unfit_disk_slow_test.ts"],
  },
];
