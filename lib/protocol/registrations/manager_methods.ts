/**
 * This module declares the managers' methods for HTTP producers and consumers. Each registration
 * belongs to one topic and has a numeric id that is never reused.
 */

import * as t from "../../base/encoding/codec.ts";
import { commandMethod, method, readMethod, type ResponseOf, withConclusive } from "../method.ts";
import {
  BY_REQUEST_ID,
  fencedBy,
  harmlessBecause,
  MANAGERS_CHANGE,
} from "../../base/requests/effects.ts";

export type RegistrationKind = "producer" | "consumer";
const kind = t.word<RegistrationKind>("producer", "consumer");

export const registerFields = {
  kind,
  /** The topic. If it does not exist, registering a producer creates it with one partition. */
  topic: t.text,
  /** The only partition that a consumer reads. It is null for all partitions, and for producers. */
  partition: t.nullable(t.whole),
};

export const registerMethod = commandMethod(
  "manager.register",
  BY_REQUEST_ID,
  registerFields,
  { id: t.whole, partitions: t.whole },
);

/** Looks up a registration. The read is linearizable. */
export const registrationMethod = withConclusive(
  "all",
  method(
    "manager.registration",
    harmlessBecause("it only postpones the expiry of the registration"),
    {
      kind,
      id: t.whole,
      /**
       * The expected topic. The request fails with `wrong_topic` if the registration belongs to another
       * one.
       */
      topic: t.text,
    },
    {
      /** The partition that was given at registration. */
      partition: t.nullable(t.whole),
      /**
       * The number of partitions at registration. `partitions` is the current number, which is never
       * lower.
       */
      registeredPartitions: t.whole,
      partitions: t.whole,
      /**
       * The Raft group id of partition 0. It shows whether cached metadata belongs to this topic or to
       * a deleted one with the same name.
       */
      firstGroupId: t.token,
    },
  ),
);
export type RegistrationResponse = ResponseOf<typeof registrationMethod>;

const deletionResponse = t.record({ topic: t.text });

/**
 * Retires a consumer. The request is idempotent.
 *
 * A consumer is deleted in three steps, so that a crash cannot leave offsets behind forever. First
 * it is retired, and its requests are refused from then on. Then its offsets are deleted. Finally
 * its registration is removed. A producer's registration is removed in one step.
 */
export const retireConsumerMethod = withConclusive(
  ["no_such_topic", "no_such_consumer"],
  method(
    "manager.retire_consumer",
    fencedBy("the id of the consumer"),
    { id: t.whole },
    deletionResponse,
  ),
);

/**
 * Returns the ids in the request that belong to no registered consumer, so that their offsets can
 * be deleted.
 */
export const unknownConsumersMethod = readMethod(
  "manager.unknown_consumers",
  { consumers: t.list(t.whole) },
  { consumers: t.list(t.whole) },
);

export const unregisterMethod = withConclusive(
  ["no_such_topic", "no_such_consumer"],
  commandMethod(
    "manager.forget",
    MANAGERS_CHANGE,
    { kind, id: t.whole },
    deletionResponse,
  ),
);
