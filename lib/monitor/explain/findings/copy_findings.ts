/** PURE. For a day after a server has started on a copy, a finding says what may be lost or repeated. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { shellWord } from "../../../base/text/shell_words.ts";
import { roundedDuration } from "../../../base/text/units.ts";
import { COPY_CONSEQUENCES, COPY_RISKS } from "../../../protocol/cluster/copy_consequences.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { Contact, CopyStart, Evidence, Finding } from "../evidence.ts";

export function copyStartIn(families: readonly MetricFamily[]): CopyStart | undefined {
  const sample = families.find(({ name }) => name === "trilog_since_copy_start_seconds")
    ?.samples[0];
  return sample && {
    sinceMs: 1_000 * sample.value,
    isRecovered: labelOf(sample.labels, "state") === "recovered",
  };
}

/** Returns the recent start on a copy that a server has reported, or undefined. */
export function recentCopyStart({ copyStart }: Contact): CopyStart | undefined {
  const isRecent = (copyStart?.sinceMs ?? Infinity) < 1_000 * FINDINGS.started_on_copy.threshold;
  return isRecent ? copyStart : undefined;
}

export function explainCopies({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, contact]): Finding[] => {
    const start = recentCopyStart(contact);
    if (start === undefined) return [];
    const common = {
      subject: id,
      fact: `${id} reported this in its metrics`,
      ageMs: contact.ageMs,
    };
    const started = `${id} started ${roundedDuration(start.sinceMs)} ago`;
    if (start.isRecovered) {
      return [{
        ...codeAndLevel("started_on_copy"),
        ...common,
        text: `${started} on a copy of its data, and made it consistent. ${COPY_CONSEQUENCES}`,
        advice: "Add the jobs and messages again that were sent during and after the copy",
        command: null,
      }];
    }
    const directory = contact.directory?.replace(/[/\\]?broker$/, "");
    return [{
      ...codeAndLevel("copy_suspected"),
      ...common,
      text: `${started} on what looks like a copy of a running server's data. If so, ${COPY_RISKS}`,
      advice: "If it is a copy, stop the server, run this on its machine, and start it again",
      command: `trilog recover ${
        shellWord(directory === "" ? "." : directory ?? "DIRECTORY")
      } --accept-loss`,
    }];
  });
}
