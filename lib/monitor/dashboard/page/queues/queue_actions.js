// This module holds what the views of jobs need to change a queue: the user's permissions, the open
// dialog, and the notice with the outcome of the last action.

import { html, useState } from "../preact.js";
import { Note } from "../shared/components.js";
import { useResponse } from "../shared/requests.js";
import { refreshQueues } from "./queues.js";

const ABILITIES_INTERVAL_MS = 5_000;

export const abilitiesPath = (group) => `/dashboard/queue?${new URLSearchParams({ group })}`;

/**
 * Returns the functions with which the views change a queue. `perform` runs an action that returns
 * a message for the user, and then reloads the views, which depend on `revision`. `attempt` does
 * the same, and shows the error if the action fails. `open` shows a dialog. This hook renders the
 * dialog, so the dialog stays open even if the job or the queue that opened it disappears.
 */
export function useActions(location) {
  const [notice, setNotice] = useState(null);
  const [dialog, setDialog] = useState(null);
  const [revision, setRevision] = useState(0);
  const perform = async (action) => {
    try {
      setNotice({ location, kind: "done", content: await action() });
    } finally {
      // A bulk action that fails may have changed some jobs.
      setRevision((before) => before + 1);
      void refreshQueues();
    }
  };
  const attempt = (action) =>
    perform(action).catch((error) =>
      setNotice({ location, kind: "failed", content: error.message })
    );
  const open = (View, properties) => setDialog({ View, properties });
  const view = html`
    ${notice?.location === location && html`
      <div class="notice">
        <${Note} kind=${notice.kind}>${notice.content}<//>
            <button type="button" aria-label="Dismiss" onClick=${() =>
              setNotice(null)}>✕</button></div>
    `}
    ${dialog !== null &&
      html`<${dialog.View} ...${dialog.properties} perform=${perform} close=${() =>
        setDialog(null)} />`}
  `;
  return [{ attempt, open, revision }, view];
}

/**
 * Returns the features of a queue, and what the user may do in it. If that cannot be read, the
 * buttons for jobs are offered anyway, because the server checks each action.
 */
export function useAbilities({ group, topics }, revision) {
  const path = abilitiesPath(group);
  const { answer, failure } = useResponse(path, ABILITIES_INTERVAL_MS, undefined, revision);
  const isAssumed = failure !== null;
  const { hasSteps = false, hasLogs = false, mayConsume = isAssumed, mayProduce } = answer ?? {};
  const sendableTopics = topics.filter((topic) => mayProduce?.includes(topic) ?? isAssumed);
  const { ownTopics = null, limits = null } = answer ?? {};
  return { hasSteps, hasLogs, mayConsume, sendableTopics, ownTopics, limits };
}
