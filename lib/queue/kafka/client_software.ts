/** PURE. This module recognises a client by the software that it names in ApiVersions (KIP-511). */

export interface ClientSoftware {
  readonly clientSoftwareName: string;
  readonly clientSoftwareVersion: string;
}

/** The names under which a client reports librdkafka's version as its own. */
const LIBRDKAFKA_NAMES = ["librdkafka", "confluent-kafka-go", "confluent-kafka-dotnet"];
/** Other bindings append librdkafka's version to their own, as in `1.11.1-librdkafka-2.16.0`. */
const APPENDED_VERSION = /rdkafka-v?(\d+)\./;
const OWN_VERSION = /^v?(\d+)\./;
const FIRST_RECOVERING_MAJOR_VERSION = 2;

/**
 * Returns whether the client completes an abort by obtaining a new epoch if EndTxn answers
 * UNKNOWN_PRODUCER_ID (KIP-360). librdkafka does that, without an error for the application.
 */
export function canBumpEpochInAbort(software: ClientSoftware): boolean {
  const pattern = LIBRDKAFKA_NAMES.includes(software.clientSoftwareName)
    ? OWN_VERSION
    : APPENDED_VERSION;
  const majorVersion = Number(pattern.exec(software.clientSoftwareVersion)?.[1] ?? 0);
  return majorVersion >= FIRST_RECOVERING_MAJOR_VERSION;
}
