"""Keeps the record of one job, as tests/coordinator/workflows/generated/memory_record.ts does.

That file says why the record of `trilog.testing` cannot take its place. Python has a twin, because
its handlers run in another process on virtual time, which cannot wait for a request at each write.
The same judge reads the results of both.
"""

import json


class MemoryRecord:
    def __init__(self, start):
        #: The entries keep the order in which they were first written.
        self.entries = start.get("entries", {})
        self.messages = start.get("messages", [])
        self.signals = start.get("signals", [])
        #: The number of entries that had ended when a run was last cut off.
        self.interrupted_after = None

    def delivered(self):
        return [
            {"name": name, **{key: entry.get(key) for key in ("kind", "value", "error")}}
            for name, entry in self.entries.items()
            if not entry["isOpen"]
        ]

    def open_waits(self):
        entries = self.entries.items()
        return [{"name": name, "kind": one["kind"]} for name, one in entries if one["isOpen"]]

    def failed_steps(self):
        """Leaves out the cancelled steps, which a handler with parallel tasks may skip."""
        errors = {name: entry.get("error") for name, entry in self.entries.items()}
        return [name for name, one in errors.items() if one and "Cancelled" not in one["name"]]

    def steps(self):
        def value_of(step):
            return step["value"] if step["kind"] in ("step", "cursor") else None

        return {
            one["name"]: "failed" if one["error"] else value_of(one) for one in self.delivered()
        }

    def signal(self, name):
        if name not in self.signals:
            self.signals.append(name)

    def send(self, messages):
        self.messages += [message["text"] for message in messages]

    def write(self, route, fields, now_ms):
        """Applies a request, and returns its entry. If that is open, the job is suspended."""
        name, signals = fields["name"], fields.get("signals", [])
        wait = "children" if "children" in fields else "signal" if signals else "sleep"
        kind = {"step": "step", "save": "cursor", "wait": wait}[route]
        until_ms = now_ms + 1000 * fields["seconds"] if "seconds" in fields else None
        is_new = name not in self.entries
        entry = self.entries.setdefault(name, {"kind": kind, "isOpen": True, "untilMs": until_ms})
        if not entry["isOpen"] and kind != "cursor":
            return entry
        if route != "wait":
            self.send(fields.get("messages", []))
            entry.update(value=fields.get("value"), error=fields.get("error"), isOpen=False)
        elif kind == "children":
            results = [json.loads(child["text"]) for child in fields["children"]]
            self.messages += results if is_new else []
            outcomes = [{"address": "parts/0/0", "state": "done", "result": one} for one in results]
            entry.update(value=outcomes, isOpen=bool(results))
        elif signal := next((one for one in self.signals if one in signals), None):
            self.signals.remove(signal)
            entry.update(value={"name": signal, "value": "yes"}, isOpen=False)
        elif entry["untilMs"] is not None and entry["untilMs"] <= now_ms:
            entry["isOpen"] = False
        elif is_new and "late" in signals:
            self.signals.append("late")
        return entry

    def wake(self, now_ms):
        """Returns the time at which a suspended job runs again, or None if nothing wakes it."""
        wait = [entry for entry in self.entries.values() if entry["isOpen"]][-1]
        if wait["untilMs"] is not None:
            return wait["untilMs"]
        if wait["kind"] == "children":
            wait["isOpen"] = False
        return now_ms if wait["kind"] == "children" or self.signals else None
