// PURE. This module finds the view that does what the command of a finding does.

/** The advice of these findings speaks of commands. */
const ADVICE = {
  jobs_died: "Read the errors, and then retry or cancel the jobs",
  jobs_lost: "Raise or remove the topic's retention limits",
};

/**
 * Returns the `advice` of a finding with the `label` and the `path` of a link, or null if only the
 * command helps. `queues` are the work groups with their topics.
 */
export function linkOfFinding({ code, advice, command, queue }, { queues, allowsOperations }) {
  const [, noun, verb, name, ...flags] = command?.split(" ") ?? [];
  const link = (label, ...path) => ({ advice: ADVICE[code] ?? advice, label, path });
  switch (`${noun} ${verb}`) {
    case "job list":
      return flags[0] === "--state"
        ? link(`Show the ${flags[1]} jobs`, "jobs", name, flags[1])
        : link("Show the jobs", "jobs", name, code === "jobs_key_stuck" ? "blocked" : "ready");
    case "group resume":
      return link("Open the queue", "jobs", name);
    case "group keys":
      return link("Show the keys", "jobs", name, "by-key");
    case "group delete":
      return queue ? link("Open its settings", "jobs", name, "settings") : null;
    case "group describe":
      if (!queue) return link("Show the group", "groups", name);
      if (code === "jobs_behind") return link("Show the settings", "jobs", name, "settings");
      // No view shows why a dead letter was not written.
      return code.startsWith("dead_letters") ? null : link("Open the queue", "jobs", name);
    case "topic describe":
      return link("Show the topic", "topics", name);
    case "schedule list": {
      const reader = queues.find(({ topics }) => topics.includes(name));
      return reader ? link("Show the schedules", "jobs", reader.id, "schedules") : null;
    }
    case "cluster drain":
      return allowsOperations ? link(`Drain ${name}`, "operations") : null;
    default:
      return null;
  }
}
