/**
 * PURE. This module gives each of the six kinds of time a type. The glossary in `lib/README.md`
 * defines the kinds. At run time all are plain numbers of milliseconds.
 *
 * The compiler refuses to pass or store one kind as another, but its operators accept any two
 * numbers. `tests/tidy/time_kinds.ts` therefore checks the comparisons and the arithmetic. A plain
 * number converts to any kind, so code that mixes two kinds on purpose writes `as number`, and says
 * why.
 */

import * as t from "../encoding/codec.ts";

type Time<Kind extends string> = number & { readonly timeKind?: Kind };

export type MonotonicMs = Time<"monotonic">;
export type WallMs = Time<"wall">;
export type ClusterMs = Time<"cluster">;
export type SettledMs = Time<"settled">;
/** A reading of the wall clock, of the cluster time or of the settled time may serve as a date. */
export type DateMs = Time<"date" | "wall" | "cluster" | "settled">;
export type LogMs = Time<"log">;

/** The codecs of stored times. Their format is that of any whole number. */
export const storedDate: t.Codec<DateMs> = t.whole;
export const storedLogTime: t.Codec<LogMs> = t.whole;
