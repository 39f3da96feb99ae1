/** PURE. This module declares the long poll with which a client learns of silent servers. */

import { READ } from "../../../base/requests/effects.ts";
import type { Declarations } from "../schema/declaration.ts";
import { optional, required, withDefault } from "../schema/object_schema.ts";
import { list, nullable, text, whole } from "../schema/schema.ts";

export const MAX_SILENCE_WAIT_SECONDS = 300;

export const SILENCE_ROUTES = {
  "GET /brokers/silent": {
    operation: "listSilentBrokers",
    effect: READ,
    does: "list the brokers that this server no longer hears, or wait until that list changes; " +
      "with `Accept: text/event-stream`, stream each list as a server-sent event",
    takes: {
      known: optional(text, "The last list, joined with commas. The default is the empty list."),
      wait_seconds: withDefault(
        whole,
        0,
        "How long to wait for a list other than `known`. A request waits at most " +
          `${MAX_SILENCE_WAIT_SECONDS} seconds.`,
      ),
    },
    answers: {
      silent: required(list(text), "Their names, as in the response header `trilog-server`."),
      seconds_since_return: required(
        nullable(whole),
        "How long ago a broker last left the list, or null if none has.",
      ),
      level: required(
        nullable(whole),
        "The cluster's feature level. A manager without a broker answers null, and never waits.",
      ),
    },
  },
} satisfies Declarations;
