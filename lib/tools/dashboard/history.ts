/** The last day, for the page's timeline: what was seen, and what people did. */

import { toTrilogError } from "../../base/errors.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Route } from "../../queue/http/exchange.ts";
import { auditMethod, historyMethod } from "../../queue/protocol/mod.ts";
import { limits } from "../../base/limits.ts";
import { viewRoute } from "./route.ts";

/** `after`: the stamp of the newest moment that the page has. */
export function historyRoute({ managers: own, clock }: Pick<Client, "managers" | "clock">): Route {
  return viewRoute("history", async ({ parameters, managers, leftMs }) => {
    const afterMs = parameters.optionalWhole("after") ?? 0;
    const { moments } = await own.request(historyMethod, { afterMs }, leftMs());
    const oldestMs = Math.max(afterMs, clock.wallMs() - limits.historyMs);
    // The managers judge by the rights of whoever looks at the page.
    const acts = await managers.request(auditMethod, { consistency: "stale" }, leftMs()).then(
      ({ entries }) => entries.filter(({ timeMs }) => timeMs > oldestMs),
      (thrown) => {
        if (toTrilogError(thrown).code === "not_authorized") return null;
        throw thrown;
      },
    );
    return {
      moments: moments.map(({ timeMs, seen }) => ({ timeMs, ...JSON.parse(seen) })),
      acts: acts?.map((act) => ({ ...act })) ?? null,
    };
  });
}
