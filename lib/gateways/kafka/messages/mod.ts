/** PURE. This module lists every supported API under its name in Kafka's protocol guide. */

import type { InputOf, ReadOf } from "../wire/schema.ts";
import * as cluster from "./cluster.ts";
import * as consumerGroups from "./consumer_groups.ts";
import * as groups from "./groups.ts";
import * as operations from "./operations.ts";
import * as records from "./records.ts";
import * as security from "./security.ts";
import * as share from "./share.ts";
import * as topics from "./topics.ts";
import * as transactions from "./transactions.ts";

export const apis = {
  ...cluster,
  ...consumerGroups,
  ...groups,
  ...operations,
  ...records,
  ...security,
  ...share,
  ...topics,
  ...transactions,
} as const;

export type ApiName = keyof typeof apis;
/** A decoded request. A field that its version lacks has the default value. */
export type KafkaRequest<Name extends ApiName> = ReadOf<(typeof apis)[Name]["request"]>;
/** A request to encode. Fields that have a default may be omitted. */
export type KafkaRequestInput<Name extends ApiName> = InputOf<(typeof apis)[Name]["request"]>;
/** A response to encode. Fields that have a default may be omitted. */
export type KafkaResponse<Name extends ApiName> = InputOf<(typeof apis)[Name]["response"]>;
export type DecodedKafkaResponse<Name extends ApiName> = ReadOf<(typeof apis)[Name]["response"]>;
