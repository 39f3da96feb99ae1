/** `trilog job delete-queue` deletes a queue as the libraries' `queue.delete()` does. */

import { nameOption } from "../../client/options.ts";
import { deleteQueue, noSuchQueue } from "../../client/queues/queue_deletion.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { printError, printResult } from "../../terminal/terminal.ts";
import { withClient } from "../shared/queue_client.ts";

export function deleteQueueCommand(
  { flags, args: { queue }, ...output }: Invocation<QueueFlags, RequiredArgs<"queue">>,
): Promise<number> {
  return withClient(flags, async (client) => {
    const warn = (warning: string) =>
      printError(
        output.terminal,
        output.json ? JSON.stringify({ warning }) : `warning: ${warning}`,
      );
    const name = nameOption("name", queue);
    if (!await deleteQueue(client, name, warn, { isDeclared: false })) throw noSuchQueue(queue);
    await printResult(output, { queue }, `deleted queue ${queue}`);
    return 0;
  });
}
