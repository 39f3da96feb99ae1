/** This module formats the name of a topic partition for messages, logs and map keys. */

/** Returns `TOPIC/PARTITION`, for example `logs/0`. */
export function partitionLabel(
  { topic, partition }: { readonly topic: string; readonly partition: number },
): string {
  return `${topic}/${partition}`;
}
