// This module shows the Store page: who holds each lock, and the keys under a prefix. Its URL is
// `#/store/PREFIX`. Keys and values are always inserted as DOM text nodes, never as HTML.

import { html, useState } from "../preact.js";
import { entriesOf, store } from "../store.js";
import { Body, Command, Note, RelativeTime, Waiting } from "../shared/components.js";
import { bytes } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { Pages } from "../jobs/job_pages.js";
import {
  cursorOf,
  exactText,
  folderLength,
  keyIn,
  keyLabel,
  keyPath,
  percentDecoded,
  percentEncoded,
  stepsTo,
  utf8,
  visibleLine,
} from "./key_text.js";

const POLL_INTERVAL_MS = 2_000;
const LOCKS = utf8("locks/");
const NAME_CHARACTERS = 120;
const STEP_CHARACTERS = 30;
/** A deep prefix shows only its innermost folders. */
const MAX_STEPS = 8;

const linkToPrefix = (prefix) => `#/store/${percentEncoded(prefix)}`;

export function Keys() {
  // The prefix is not one of the route's segments, because it need not be UTF-8.
  const prefix = percentDecoded(location.hash.replace(/^#\/?(store\/?)?/, ""));
  const { answer, failure } = useResponse("/dashboard/locks", POLL_INTERVAL_MS);
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the store …" />`;
  if (!answer.exists) return html`<${NoStore} />`;
  return html`
    <${Locks} ...${answer} />
    <${Browser} key=${percentEncoded(prefix)} prefix=${prefix} />
  `;
}

function NoStore() {
  const address = entriesOf("server")[0]?.address;
  return html`
    <section class="card">
      <h2>The key-value store has not been used yet</h2>
      <p class="soft">It holds configuration and locks. The cluster creates it on first use.</p>
      ${address &&
        html`<${Command} text=${`trilog kv --bootstrap ${address} -- set app/mode on`} />`}
    </section>
  `;
}

function Locks({ locks, more }) {
  const row = (lock) => {
    const name = keyLabel(keyIn(lock).subarray(LOCKS.length), NAME_CHARACTERS);
    return html`
      <tr key=${lock.revision}>
        <th scope="row" class="mono"><bdi>${name}</bdi></th>
        <td data-title="Holder" class="mono"><bdi>${previewOf(lock)}</bdi></td>
        <td data-title="Token" class="mono token">${lock.revision}</td>
        <td data-title="Expires" class="expiry">${lock.expires_at === null
          ? "never"
          : html`<${RelativeTime} time=${lock.expires_at} />`}</td>
      </tr>
    `;
  };
  return html`
    <section class="card locks">
      <h2>Locks</h2>
      ${locks === null
        ? html`<${Note} kind="empty">You lack the consume permission for kv:locks/*.<//>`
        : locks.length === 0
        ? html`<${Note} kind="empty">No lock is held.<//>`
        : html`
          <table>
            <thead>
              <tr>
                <th>Name</th>
                <th>Holder</th>
                <th>Fencing token</th>
                <th>Expires unless renewed</th>
              </tr>
            </thead>
            <tbody>${locks.map(row)}</tbody>
          </table>
        `}
      ${more && html`<p class="small soft">These are the first ${locks.length} locks.${" "}
        <a href=${linkToPrefix(LOCKS)}>Browse all of them.</a></p>`}
    </section>
  `;
}

function previewOf({ preview, size }) {
  if (preview === null) return `(${bytes(size)} of binary data)`;
  return visibleLine(preview) + (utf8(preview).length < size ? "…" : "") || "(empty)";
}

function Browser({ prefix }) {
  /** The cursor after which each visited page starts. The last entry belongs to the shown page. */
  const [starts, setStarts] = useState([null]);
  const [opened, setOpened] = useState(null);
  const after = starts.at(-1) === null ? "" : `&after=${starts.at(-1)}`;
  const path = `/dashboard/keys?prefix=${cursorOf(prefix)}${after}`;
  const { answer, failure } = useResponse(path, POLL_INTERVAL_MS);
  const row = (item) => {
    const key = keyIn(item);
    const id = percentEncoded(key);
    const name = keyLabel(key.subarray(folderLength(prefix)), NAME_CHARACTERS) || "(no name)";
    if (item.folder) {
      return html`
        <li key=${`${id} folder`} class="job folder">
          <a class="mono address" href=${linkToPrefix(key)}><bdi>${name}</bdi></a>
        </li>
      `;
    }
    return html`
      <${Entry} key=${id} item=${item} name=${name} isOpen=${opened === id}
        toggle=${() => setOpened(opened === id ? null : id)} />
    `;
  };
  return html`
    <section class="card keys">
      <h2>Keys</h2>
      <${Usage} />
      <div class="row toolbar"><${Steps} prefix=${prefix} /><${PrefixForm} prefix=${prefix} /></div>
      ${answer === null ? html`<${Waiting} failure=${failure} text="Loading the keys …" />` : html`
        ${answer.partial && html`<p class="small soft">Only what your grants cover is listed.</p>`}
        ${answer.items.length === 0
          ? html`<${Note} kind="empty">${
            prefix.length === 0 && !answer.partial
              ? "The store is empty."
              : "No key is listed here."
          }<//>`
          : html`<ol class="job-list">${answer.items.map(row)}</ol>`}
        <${Pages} starts=${starts} next=${answer.next} setStarts=${setStarts} />
      `}
    </section>
  `;
}

function Usage() {
  const usage = store.entries.get("store");
  return usage !== undefined && html`<p class="small soft usage">The store has ${usage.text}.</p>`;
}

function Steps({ prefix }) {
  const steps = stepsTo(prefix);
  const link = (step, at) =>
    html`
      <a class="mono" href=${linkToPrefix(step)}
        aria-current=${at === steps.length - 1 ? "location" : undefined}><bdi>${keyLabel(
          step.subarray(steps[at - 1]?.length ?? 0),
          STEP_CHARACTERS,
        )}</bdi></a>
    `;
  return html`
    <nav class="folders"
      aria-label="Folders"><a href="#/store/">All keys</a>${steps.length > MAX_STEPS &&
        html`<span>…</span>`}${steps.map(link).slice(-MAX_STEPS)}</nav>
  `;
}

function PrefixForm({ prefix }) {
  const submit = (event) => {
    event.preventDefault();
    location.hash = linkToPrefix(utf8(event.target.elements.prefix.value));
  };
  return html`
    <form class="row push" role="search" aria-label="Keys by prefix" onSubmit=${submit}>
      <input type="search" name="prefix" class="mono" aria-label="Prefix" placeholder="Prefix"
        autocomplete="off" autocapitalize="off" defaultValue=${exactText(prefix) ?? ""} />
      <button>Show</button>
    </form>
  `;
}

function Entry({ item, name, isOpen, toggle }) {
  const { size, revision, expires_at: expiresAt } = item;
  return html`
    <li class="job">
      <div class="row">
        <bdi class="mono address">${name}</bdi>
        <span class="small soft facts">${bytes(size)} · revision ${revision}${expiresAt !== null &&
          html`${" · expires "}<${RelativeTime} time=${expiresAt} />`}</span>
        <span class="row push job-actions">
          <button type="button" aria-expanded=${isOpen} onClick=${toggle}>Details</button></span>
      </div>
      ${isOpen
        ? html`<${Details} item=${item} />`
        : html`<p class="preview mono">${previewOf(item)}</p>`}
    </li>
  `;
}

/** Shows the whole key and value. The value is fetched again only when its revision changes. */
function Details({ item }) {
  const key = keyIn(item);
  const { answer, failure } = useResponse(keyPath(key), null, { version: item.revision });
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the value …" />`;
  return html`
    <div class="key-details">
      <h3>Key</h3>
      <pre tabindex="0">${keyLabel(key)}</pre>

      <${Body} title="Value" text=${answer.value} base64=${answer.value_base64} />
    </div>
  `;
}
