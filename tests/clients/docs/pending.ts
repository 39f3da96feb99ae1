/** This module lists the pages that do not follow the notation of README.md in this folder. */

export const PENDING: readonly string[] = [
  "docs/client-library.md",

  "docs/dashboard.md",

  "docs/http-api.md",

  "docs/kafka.md",

  "docs/moving-from-kafka.md",

  "docs/queue.md",

  "docs/sqs-frameworks.md",

  "docs/sqs.md",
];
