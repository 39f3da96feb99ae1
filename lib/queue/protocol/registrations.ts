/**
 * Methods of managers for the producers and consumers of the HTTP API. Each has a number that is
 * never given to another, and belongs to one topic.
 */

import * as t from "../../base/codec.ts";
import { type AnswerOf, commandMethod, method, readMethod } from "./method.ts";

export type RegistrationKind = "producer" | "consumer";
const kind = t.word<RegistrationKind>("producer", "consumer");

export const registerFields = {
  kind,
  /** Made with one partition for a producer where there is none of that name. */
  topic: t.text,
  /** The only partition that a consumer reads; null for all, and for producers. */
  partition: t.nullable(t.whole),
};

export const registerMethod = commandMethod(
  "manager.register",
  registerFields,
  { id: t.whole, partitions: t.whole },
);

/** A registration, read linearizably. */
export const registrationMethod = method("manager.registration", {
  kind,
  id: t.whole,
  /** Refused with `wrong_topic` where the registration belongs to another one. */
  topic: t.text,
}, {
  /** As given at the registration. */
  partition: t.nullable(t.whole),
  /** Partitions that the topic had at the registration, and has now: never fewer. */
  registeredPartitions: t.whole,
  partitions: t.whole,
  /** Group of partition 0: shows whether a client's metadata are of this topic or a namesake. */
  firstGroupId: t.token,
});
export type RegistrationAnswer = AnswerOf<typeof registrationMethod>;

const former = t.record({ topic: t.text });

/**
 * Retires a consumer; to be repeated without harm.
 *
 * A consumer goes in three steps, so that a crash in between leaves no position behind that is
 * never deleted: it is retired (and refused from then on), its positions are deleted in the
 * partitions, and it is forgotten. A producer is forgotten at once.
 */
export const retireConsumerMethod = method("manager.retire_consumer", { id: t.whole }, former);

/** Asks which of a broker's consumers are not registered: their positions are to be deleted. */
export const unknownConsumersMethod = readMethod(
  "manager.unknown_consumers",
  { consumers: t.list(t.whole) },
  { consumers: t.list(t.whole) },
);

export const forgetMethod = commandMethod("manager.forget", { kind, id: t.whole }, former);
