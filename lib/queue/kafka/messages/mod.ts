/** PURE. Every api that is spoken, under its name in Kafka's protocol guide. */

import type { GivenOf, ReadOf } from "../schema.ts";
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
/** A request as it was read; a field that its version lacks has its default. */
export type KafkaRequest<Name extends ApiName> = ReadOf<(typeof apis)[Name]["request"]>;
/** A request as a client gives it; fields with a default may be left out. */
export type Asked<Name extends ApiName> = GivenOf<(typeof apis)[Name]["request"]>;
/** A response as a handler gives it; fields with a default may be left out. */
export type KafkaResponse<Name extends ApiName> = GivenOf<(typeof apis)[Name]["response"]>;
export type KafkaResponseRead<Name extends ApiName> = ReadOf<(typeof apis)[Name]["response"]>;
