/** This module has the flags with which tests that kill servers start kcat. */

/**
 * Without -E, kcat exits as soon as it has no connection, although librdkafka would reconnect. That
 * happens if a killed server refuses it before it has tried the others, or if a restarted server
 * does not listen yet when the next one is killed.
 */
export function kcatFlags(servers: string | readonly string[]): string[] {
  return ["-E", "-b", String(servers)];
}
