/** PURE. This module divides a sequence by size. */

/** Groups items into lists of about `bytes` bytes, so that frames have a reasonable size. */
export function* batched<T>(
  items: Iterable<T>,
  sizeOf: (item: T) => number,
  bytes: number,
): Generator<T[], void, void> {
  let batch: T[] = [];
  let size = 0;
  for (const item of items) {
    batch.push(item);
    size += sizeOf(item);
    if (size < bytes) continue;
    yield batch;
    batch = [];
    size = 0;
  }
  if (batch.length > 0) yield batch;
}
