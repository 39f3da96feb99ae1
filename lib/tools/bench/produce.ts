/** A closed loop of messages through a producer. */

import { systemClock } from "../../base/system_clock.ts";
import type { Producer } from "../../queue/client/producer.ts";
import { Samples } from "../cli/samples.ts";
import { latencies, rates } from "./figures.ts";

export interface Load {
  readonly topic: string;
  readonly partitions: number;
  /** Bytes of a message. */
  readonly size: number;
  readonly messages: number;
  readonly inFlight: number;
}

/** Keeps `inFlight` messages under way until all are acknowledged. */
export async function produceMany(producer: Producer, load: Load): Promise<Record<string, number>> {
  const value = new Uint8Array(load.size).fill(97);
  const samples = new Samples(load.messages);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let sent = 0;
  const sendNext = () => {
    const sentAtMs = systemClock.monotonicMs();
    const message = { value, partition: sent % load.partitions };
    sent += 1;
    producer.enqueue(load.topic, message, (error) => {
      if (error !== null) return reject(error);
      samples.add(systemClock.monotonicMs() - sentAtMs);
      if (sent < load.messages) sendNext();
      else if (samples.count === load.messages) resolve();
    });
  };
  const startMs = systemClock.monotonicMs();
  for (let at = 0; at < Math.min(load.inFlight, load.messages); at += 1) sendNext();
  await promise;
  const tookMs = systemClock.monotonicMs() - startMs;
  return {
    messages: load.messages,
    ...rates(load.messages, load.size, tookMs),
    ...latencies(samples),
  };
}
