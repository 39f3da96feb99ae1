/**
 * What clients, managers and brokers say to each other over RPC. A method is a name, the fields of
 * its request and the fields of its answer; both travel as MessagePack arrays in the order given
 * here. A refusal is a `TrilogError` of the RPC layer, never an answer.
 *
 * Replica ids name brokers here, since a broker that lost its disk returns under the same name
 * with another replica id. Offsets count messages of one partition, from 0.
 */

export * from "./backups.ts";
export * from "./consumers.ts";
export * from "./epoch_offsets.ts";
export * from "./groups.ts";
export * from "./history.ts";
export * from "./homes.ts";
export * from "./kafka_groups.ts";
export * from "./membership.ts";
export * from "./metadata.ts";
export * from "./method.ts";
export * from "./metrics.ts";
export * from "./partitions.ts";
export * from "./registrations.ts";
export * from "./status.ts";
export * from "./compaction.ts";
export * from "./topic_options.ts";
export * from "./transactional_ids.ts";
export * from "./transactions.ts";
export * from "./upkeep.ts";
export * from "./users.ts";
export * from "./voters.ts";
export * from "./work.ts";
