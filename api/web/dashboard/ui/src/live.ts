// The live state: one connection for server-sent events, what came over it, and whoever shows it.
import { stateOf, type State } from "./state"
import type { Detail, Explanation, Masters, Overview, Problem, Refusal, Row } from "./types"

/** A master in the list, and what a search looks at. It changes in place. */
export interface Known extends Row { state: State; key: string }

export const live = {
  masters: new Map<string, Known>(),
  /** The same masters, in the order in which they were last shown. */
  list: [] as Known[],
  /** Grows with each change of masters. */
  version: 0,
  synced: false,
  overview: null as Overview | null,
  detail: null as Detail | null,
  explanation: null as Explanation | null,
  missing: null as Refusal | null,
  /** Why the node answers nothing, until a login mends it. */
  refused: null as Refusal | null,
  /** Since when what is shown may be old, because there is no connection, and why. It ends with the next overview. */
  lost: null as { since: number; why: string } | null,
}

const silence = 6000 // the node sends something every second, and a little later where it waits for another one
const again = 500
const unseen = 5000 // after which a page that nobody sees gives up its connection: a browser has six to a host, for all of its tabs
const patience = 15_000 // for the answer to an order or a login

let source: EventSource | undefined
/** When the node was last heard. */
let heard = Date.now()
let place = { cluster: "", revision: 0 }
let master = ""
let timer = 0
let drawn = false
let draw = () => {}

export function onChange(f: () => void) { draw = f }

function changed() {
  if (drawn) return
  drawn = true
  const now = () => { if (drawn) { drawn = false; draw() } }
  requestAnimationFrame(now)
  setTimeout(now, 200) // a tab in the background has no frames, and a title
}

/** Connects, for the list and the master of that name. Masters that are known are not sent again. */
export function connect(name = master) {
  if (name !== master) { live.detail = null; live.explanation = null; live.missing = null }
  master = name
  source?.close()
  const query = new URLSearchParams({ master })
  if (live.synced) { query.set("cluster", place.cluster); query.set("after", String(place.revision)) }
  const s = source = new EventSource("/dashboard/watch?" + query)
  const on = <T>(event: string, take: (data: T) => void) => s.addEventListener(event, e => {
    alive()
    heard = Date.now()
    take(JSON.parse((e as MessageEvent<string>).data) as T)
    changed()
  })
  on<Masters>("masters", take)
  on<Overview>("overview", look)
  on<Detail>("master", d => { live.detail = d; live.missing = null })
  on<Explanation>("explain", x => { live.explanation = x })
  on<Refusal>("missing", r => { live.missing = r; live.detail = null })
  on<Refusal>("refused", r => {
    s.close()
    if (["LOGIN_REQUIRED", "LOGIN_REJECTED", "NOT_PERMITTED"].includes(r.reason)) {
      clearTimeout(timer)
      live.lost = live.overview && { since: live.lost?.since ?? heard, why: "the session expired" }
      live.refused = r
    } else lose(r.error)
  })
  s.onerror = () => lose("the connection to the node was lost")
  alive()
  changed()
}

function alive() {
  clearTimeout(timer)
  timer = setTimeout(() => lose("the node has sent no data for several seconds"), silence)
}

let resting = false
let leaving = 0

function rest() {
  resting = true
  source?.close()
  live.lost ??= { since: heard, why: "updates stop while the tab is hidden" }
  clearTimeout(timer)
  changed()
}

/** Rests while nobody sees the page, and goes on where it was. A browser may have stopped it before it could rest. */
function turn() {
  clearTimeout(leaving)
  if (document.hidden) { leaving = setTimeout(rest, unseen); return }
  if (Date.now() - heard > silence && !live.refused) rest()
  if (resting) { resting = false; connect() }
}
document.addEventListener("visibilitychange", turn)
turn()

function lose(why: string) {
  source?.close()
  live.lost = { since: live.lost?.since ?? heard, why }
  clearTimeout(timer)
  timer = setTimeout(connect, again)
  changed()
}

function look(o: Overview) {
  live.overview = o
  live.lost = null
  live.refused = null
  const before = worst
  worst = new Map(Object.entries(o.worst))
  const led = !leaderless
  leaderless = o.status.verdict.findings.find(f => f.code === "no_leader" || f.code === "no_majority")
  for (const name of leaderless || !led ? live.masters.keys() : [...before.keys(), ...worst.keys()]) {
    const m = live.masters.get(name)
    if (!m) continue
    m.state = stateIn(m)
    live.version++
  }
}

/** The worst problem of each master, and the one that is of all masters. */
let worst = new Map<string, Problem>()
let leaderless: Problem | undefined

const stateIn = (m: Row) => stateOf(m, worst.get(m.name) ?? leaderless)

function take(m: Masters) {
  if (m.reset) { live.masters.clear(); live.list = []; live.synced = false }
  for (const row of m.masters ?? []) {
    const old = live.masters.get(row.name)
    if (old && old.epoch !== row.epoch) worst.delete(row.name) // that was of the master before
    const known = Object.assign(old ?? {}, row, { state: stateIn(row), key: `${row.name} ${row.address}`.toLowerCase() }) as Known
    if (old) continue
    live.masters.set(row.name, known)
    live.list.push(known)
  }
  for (const name of m.removed ?? []) live.masters.delete(name)
  if (m.removed) live.list = live.list.filter(k => live.masters.has(k.name))
  live.synced = m.synced
  place = m
  live.version++
}

/** Sends an order, a login or a logout. The answer is the node's, or its refusal; without a reason where there was no answer. */
export async function send<T>(path: string, body: unknown): Promise<{ ok: T } | { refused: Refusal }> {
  try {
    const r = await fetch("/dashboard/" + path, { method: "POST", body: JSON.stringify(body), signal: AbortSignal.timeout(patience) })
    const text = await r.text()
    const value: unknown = text ? JSON.parse(text) : null
    return r.ok ? { ok: value as T } : { refused: value as Refusal }
  } catch (e) {
    return { refused: { reason: "", error: "the node did not respond" + ((e as Error).name === "TimeoutError"
      ? ` within ${patience / 1000} s. If the dashboard is open in several windows, close some of them, because a browser allows only six connections per host` : "") } }
  }
}
