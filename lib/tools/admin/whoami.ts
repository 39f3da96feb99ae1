/** What a client has proved to be, in words. */

import { whoamiMethod } from "../../queue/protocol/mod.ts";
import type { Invocation } from "../cli/command.ts";
import { printResult } from "../cli/terminal.ts";
import type { Ask } from "../operations/managers_client.ts";
import { rightsText } from "./users.ts";

export async function whoami(output: Invocation, ask: Ask): Promise<void> {
  const answer = await ask(whoamiMethod, { consistency: "linearizable" });
  const { kind, user, grants, required } = answer;
  const text = user !== null
    ? `user ${user}: ${rightsText(grants)}`
    : kind === "anonymous"
    ? required ? "not logged in" : "anyone: the cluster has no users, all is open"
    : `holder of the cluster's secret (${kind}): may do all`;
  await printResult(output, answer, text);
}
