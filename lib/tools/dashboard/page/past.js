// What the managers keep of the last day, as a list of whole states.

import { useAnswer } from "./parts.js";
import { ask } from "./store.js";

const LOOK_MS = 10_000;
/** Something is kept each minute: where it is not, no manager led. */
const SILENT_MS = 150_000;
const DAY_MS = 86_400_000;

/** Each moment has only what differs from the one before. */
function wholeStates(moments) {
  const states = [];
  for (const moment of moments) {
    const before = states.at(-1);
    if (before !== undefined && moment.timeMs - before.timeMs > SILENT_MS) {
      states.push({ timeMs: before.timeMs + SILENT_MS / 2, isUnknown: true });
    }
    const { rate = null, behind = null, ...parts } = moment;
    const known = before ?? {};
    states.push({ ...known, ...parts, isUnknown: false, figures: { rate, behind } });
  }
  return states.filter(({ servers, isUnknown }) => servers !== undefined || isUnknown);
}

/** States, oldest first, each up to the next one; and what people did. */
export function usePast() {
  const { answer, failure } = useAnswer("/dashboard/history", LOOK_MS, readOn);
  const { moments, acts } = answer ?? NOTHING;
  return { states: wholeStates(moments), acts, isRead: answer !== null, failure };
}

const NOTHING = { moments: [], acts: [] };

async function readOn(known = NOTHING) {
  const answer = await ask(`/dashboard/history?after=${known.moments.at(-1)?.timeMs ?? 0}`);
  const recent = ({ timeMs }) => timeMs > Date.now() - DAY_MS;
  return {
    moments: [...known.moments, ...answer.moments],
    acts: answer.acts && [...known.acts ?? [], ...answer.acts].filter(recent),
  };
}

/** The state at a time; undefined where none is known. */
export function stateAt(states, timeMs) {
  return states.findLast((state) => state.timeMs <= timeMs);
}

/** The groups that were behind at a moment, the furthest first, and the messages a second. */
export function figuresAt(states, timeMs) {
  const has = ({ figures }) => figures !== undefined && figures.behind !== null;
  // Figures are those of the minute before.
  const next = states.find((state) => state.timeMs >= timeMs && has(state));
  const { rate, behind } = (next ?? states.findLast(has))?.figures ?? { rate: null, behind: null };
  const groups = Object.entries(behind ?? {}).map(([names, forMs]) => {
    const [group, topic] = names.split(" ");
    return { group, topic, forMs };
  });
  return { rate, groups };
}
