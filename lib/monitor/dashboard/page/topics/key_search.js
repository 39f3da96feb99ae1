// A search for a key reads every partition, because producers differ in how they hash keys, and added
// partitions change the result. It begins with the one that trilog's producers would choose.

import { html, useEffect, useState } from "../preact.js";
import { callApi, serverNowMs } from "../store.js";
import { Failure } from "../shared/components.js";
import { counted, formatInteger } from "../shared/formatters.js";
import { time } from "../shared/times.js";
import { MessageTable } from "./message_table.js";

/** The number of matches after which a search pauses. */
const MAX_MATCHES = 100;

/**
 * The state of a search. `pending` holds the `partition` and the offset (`from`) of each remaining
 * read, and `failed` those that have failed. `share` is the searched part of the current partition.
 */
const NEW_SEARCH = { messages: [], pending: [{}], failed: [], partitions: null, share: 0 };

/** Sends one request, and returns the state after it. */
async function advance(search, topic, key) {
  const [position, ...others] = search.pending;
  let response;
  try {
    const query = new URLSearchParams({ topic, key, ...position });
    response = await callApi(`/dashboard/search?${query}`);
  } catch (error) {
    const failed = [...search.failed, { position, failure: error.message }];
    return { ...search, pending: others, failed, share: 0 };
  }
  const { partition, partitions, start, next, end, messages } = response;
  return {
    ...search,
    messages: [...search.messages, ...messages.map((one) => ({ ...one, topic, partition }))],
    pending: next < end ? [{ partition, from: next }, ...others] : others,
    share: next < end ? (next - start) / (end - start) : 0,
    partitions,
    first: search.first ?? partition,
  };
}

/** Adds all other partitions after the first request, even if that has failed. */
function withAllPartitions(search, count) {
  const all = Array.from({ length: search.partitions ?? count }, (_, partition) => ({ partition }));
  const others = all.filter(({ partition }) => partition !== search.first);
  return { ...search, failed: [], pending: [...search.pending, ...others], partitions: all.length };
}

/** `partitionCount` is the number of the topic's partitions that the page knows. */
export function KeySearch({ topic, partitionCount }) {
  /** The key, and the state from which its search continues. */
  const [request, setRequest] = useState(null);
  const [state, setState] = useState(null);
  useEffect(() => {
    if (request === null) return;
    let isCancelled = false;
    const run = async () => {
      const wanted = request.search.messages.length + MAX_MATCHES;
      for (let { search } = request, isRunning = true; isRunning;) {
        const next = await advance(search, topic, request.key);
        if (isCancelled) return;
        search = search === NEW_SEARCH ? withAllPartitions(next, partitionCount) : next;
        isRunning = search.pending.length > 0 && search.messages.length < wanted;
        setState({ search, isRunning, atMs: serverNowMs() });
      }
    };
    void run();
    return () => isCancelled = true;
  }, [request]);
  const begin = (key, search) => {
    setState({ search, isRunning: true });
    setRequest({ key, search });
  };
  const submit = (event) => {
    event.preventDefault();
    begin(event.target.elements.key.value, NEW_SEARCH);
  };
  const proceed = () => {
    const { pending, failed } = state.search;
    const retries = failed.map(({ position }) => position);
    begin(request.key, { ...state.search, pending: [...pending, ...retries], failed: [] });
  };
  return html`
    <section class="card key-search">
      <h2>Messages with a key</h2>
      <form class="row" onSubmit=${submit}>
        <label>Key <input name="key" required autocomplete="off" /></label><button>Find</button>
      </form>
      ${state !== null && html`<${Matches} ...${state} proceed=${proceed} />`}
    </section>
  `;
}

function progressOf({ messages, pending, failed, partitions, share }) {
  const left = pending.length + failed.length;
  const found = `${formatInteger(messages.length)} found`;
  const all = counted(partitions, "partition");
  if (left === 0) return `${found} in ${partitions === 1 ? "the only partition" : `all ${all}`}`;
  const percent = `${Math.floor(100 * share)} %`;
  if (left === partitions) return `${found} so far, in ${percent} of the first of ${all}`;
  const part = share > 0 ? `, and ${percent} of the next` : "";
  return `${found} so far, in ${formatInteger(partitions - left)} of ${all}${part}`;
}

function Matches({ search, isRunning, atMs, proceed }) {
  const { messages, pending, failed, partitions } = search;
  const progress = partitions === null ? "" : `${progressOf(search)}. `;
  const status = progress + (isRunning ? "Searching …" : `Searched at ${time(atMs)}.`);
  const failure = ({ position: { partition }, failure }) =>
    html`<${Failure} text=${`Partition ${partition} was not searched. ${failure}`} />`;
  return html`
    <p class="small soft" role="status">${status}</p>
    ${failed.map(failure)}
    ${messages.length > 0 &&
      html`<${MessageTable} messages=${messages} form="text" withPartition />`}
    ${!isRunning && pending.length + failed.length > 0 &&
      html`<button type="button" onClick=${proceed}>Continue search</button>`}
  `;
}
