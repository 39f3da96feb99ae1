/** This module implements `trilog job logs`. */

import { TrilogError } from "../../base/errors.ts";
import { printable, printableJson } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { targetOf } from "../../client/jobs/job_status_reader.ts";
import { callCoordinatorOf } from "../../client/connection/coordinators.ts";
import { readJobLines } from "../../client/logs/log_reader.ts";
import { SEARCH_TIMEOUT_MS } from "../../client/search/search_sources.ts";
import { describeWorkMethod } from "../../protocol/mod.ts";
import { findJob } from "../../client/search/find_job.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, printLines } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import { idFlag, type JobArgs, referenceOf } from "./job_arguments.ts";
import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";

export const logsFlags = { ...idFlag, ...queueFlags } as const;

export function showJobLogs(
  { flags, args, terminal, json }: Invocation<FlagValues<typeof logsFlags>, JobArgs>,
): Promise<number> {
  const { group } = args;
  const target = targetOf(referenceOf("logs", args, flags.id));
  return withGroupClient(flags, args.group, async (client) => {
    const logTopic = (await client.jobs(group).describe()).settings.history?.logTopic;
    if (!logTopic) {
      const advice = `Run trilog group set ${argumentWord(group)} ${
        flagWord("history", `${group}.history`)
      }`;
      const reason = sentence`${groupNoun(group, "work group")} stores no log lines. ${advice}`;
      throw new TrilogError("invalid_argument", sentence`Cannot show the log of a job: ${reason}`);
    }
    const job = await findJob(client, group, target);
    const address = formatJobAddress(job);
    const { createdAtMs: groupCreatedAtMs } = await callCoordinatorOf(
      client,
      group,
      describeWorkMethod,
      { group },
      SEARCH_TIMEOUT_MS,
    );
    const lines = await readJobLines(client, logTopic, { ...job, group, groupCreatedAtMs });
    if (json) await terminal.print(printableJson({ group, address, lines }));
    else if (lines.length === 0) printError(terminal, `job ${address} has no stored log lines`);
    else {
      await printLines(
        terminal,
        lines.map(({ atMs, attempt, text }) =>
          `${new Date(atMs).toISOString()}  #${attempt}  ${printable(text, "\t")}`
        ),
      );
    }
    return 0;
  });
}
