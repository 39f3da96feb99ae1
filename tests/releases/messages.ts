/** This module reads the contents of partitions with the client library of any release. */

interface Reader {
  readonly offset: number;
  next(): Promise<{ readonly records: readonly Read[] }>;
}

interface Read {
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly { readonly key: string; readonly value: Uint8Array | null }[];
}

/** The part of a client library that this module uses. */
export interface Library {
  readonly Client: {
    connect(options: { readonly bootstrap: readonly string[] }): Promise<{
      offset(topic: string, partition: number, at: "earliest" | "latest"): Promise<number>;
      reader(topic: string, partition: number, options: { readonly from: number }): Reader;
      close(): void;
    }>;
  };
}

/**
 * Returns, for each partition such as `logs/0`, the first and last offset and a checksum of all
 * messages.
 */
export async function messagesOf(
  { Client }: Library,
  bootstrap: string,
  partitions: readonly string[],
): Promise<Record<string, readonly [from: number, end: number, checksum: string]>> {
  const client = await Client.connect({ bootstrap: bootstrap.split(",") });
  const found: Record<string, readonly [number, number, string]> = {};
  for (const name of partitions) {
    const [topic, partition] = [name.split("/")[0], Number(name.split("/")[1])];
    const from = await client.offset(topic, partition, "earliest");
    const end = await client.offset(topic, partition, "latest");
    const reader = client.reader(topic, partition, { from });
    const lines: string[] = [];
    while (reader.offset < end) lines.push(...(await reader.next()).records.map(lineOf));
    const text = new TextEncoder().encode(lines.join("\n"));
    const checksum = new Uint8Array(await crypto.subtle.digest("SHA-256", text)).toHex();
    found[name] = [from, end, checksum];
  }
  client.close();
  return found;
}

function lineOf({ offset, timestampMs, key, value, headers }: Read): string {
  const text = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes);
  const pairs = headers.map((header) => [header.key, text(header.value)]);
  return JSON.stringify([offset, timestampMs, text(key), text(value), pairs]);
}
