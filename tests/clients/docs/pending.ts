/** This module lists the pages that do not follow the notation of README.md in this folder. */

export const PENDING: readonly string[] = [];
