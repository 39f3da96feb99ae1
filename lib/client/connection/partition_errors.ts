/**
 * PURE. This module remembers the latest errors from the brokers of each partition, so that error
 * messages and progress lines can explain why a partition is unavailable. The errors are kept until
 * a request to the partition succeeds or the partition is deleted.
 */

import { TrilogError } from "../../base/errors.ts";
import { ServerFailures } from "../../base/async/failures.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";
import { COORDINATOR_TOPIC } from "../../protocol/jobs/work.ts";

interface PartitionError {
  /** The name of the partition in messages, as `TOPIC/PARTITION`. */
  readonly label: string;
  readonly failures: ServerFailures;
}

export class PartitionErrors {
  private readonly byGroup = new Map<string, PartitionError>();

  /**
   * `exists` returns whether a Raft group id is still in the metadata. If not, its topic was
   * deleted.
   */
  constructor(private readonly exists: (raftGroupId: string) => boolean) {}

  /**
   * Records a failed request to a broker. Returns the same error with a message that covers all of
   * the partition's brokers.
   */
  record(
    raftGroupId: string,
    label: string,
    broker: { readonly address: string; readonly name: string | undefined },
    error: TrilogError,
  ): TrilogError {
    if (!error.retryable || error.code === "cancelled") return error;
    this.forgetDeleted();
    const partitionError = this.byGroup.get(raftGroupId) ??
      { label, failures: new ServerFailures() };
    this.byGroup.set(raftGroupId, partitionError);
    partitionError.failures.record(broker.address, broker.name, error);
    const message = sentence`Cannot use ${partitionNoun(label)}: ${describeError(partitionError)}`;
    return new TrilogError(error.code, message, {
      retryable: error.retryable,
      leader: error.leader,
      answered: error.answered,
      cause: error,
    });
  }

  succeeded(raftGroupId: string): void {
    this.byGroup.delete(raftGroupId);
  }

  /**
   * The reason why a partition is currently unavailable, or null if all are available. Users know
   * only their own topics, so a coordinator partition is named only if nothing else has failed.
   */
  get current(): string | null {
    this.forgetDeleted();
    const partitionErrors = [...this.byGroup.values()];
    const partitionError =
      partitionErrors.find(({ label }) => !label.startsWith(`${COORDINATOR_TOPIC}/`)) ??
        partitionErrors[0];
    if (partitionError === undefined) return null;
    const reason = String(describeError(partitionError));
    return reason.includes(partitionError.label) ? reason : `${partitionError.label}: ${reason}`;
  }

  private forgetDeleted(): void {
    for (const raftGroupId of this.byGroup.keys()) {
      if (!this.exists(raftGroupId)) this.byGroup.delete(raftGroupId);
    }
  }
}

function describeError({ label, failures }: PartitionError): Text {
  const { lastResponse, unresponsive, unresponsiveCount, reason } = failures;
  const verb = unresponsiveCount === 1 ? "does" : "do";
  if (lastResponse === null) {
    return sentence`no broker of ${label} answers: ${unresponsive} (${reason})`;
  }
  return unresponsive === null || failures.namesMissingVoters
    ? lastResponse
    : sentence`${lastResponse}; ${unresponsive} ${verb} not answer`;
}
