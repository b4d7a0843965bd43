// The live state: one connection for server-sent events, the data received over it, and the
// callback that redraws the page.
import { forgetInstances, takeInstances, type InstancesUpdate } from "./inventory"
import { stateOf, type Service, type State } from "./state"
import type { Detail, Explanation, Masters, Overview, Problem, Refusal, Row } from "./types"

/** A master in the list, with the key that searches match against. It is updated in place. */
export interface Known extends Row {
  state: State
  key: string
  /** The revision from which the page knows this master at its address. An older verdict does not cover it. */
  since: number
}

export const live = {
  masters: new Map<string, Known>(),
  /** The same masters, in the order in which they were last shown. */
  list: [] as Known[],
  /** Incremented whenever the masters change. */
  version: 0,
  synced: false,
  overview: null as Overview | null,
  detail: null as Detail | null,
  explanation: null as Explanation | null,
  missing: null as Refusal | null,
  /** The reason why the node rejects requests, until a login succeeds. */
  refused: null as Refusal | null,
  /**
   * When and why the connection was lost, which makes the page stale. The next overview clears it.
   */
  lost: null as { since: number; why: string } | null,
  /** A logout that the node has not confirmed, with its last error. The page does not connect meanwhile. */
  logout: null as { error: string } | null,
}

const silence = 6000 // the node sends an event every second, or a little later if it waits for another node
const again = 500
const unseen = 5000 // a hidden page disconnects after this time, because all tabs share six connections per host
const patience = 15_000 // timeout of a command or a login

let source: EventSource | undefined
/** The time of the last contact with the node. */
let heard = Date.now()
let place = { cluster: "", revision: 0 }
let master = ""
let instances = false
let timer = 0
let drawn = false
let draw = () => {}

export function onChange(f: () => void) { draw = f }

function changed() {
  if (drawn) return
  drawn = true
  const now = () => { if (drawn) { drawn = false; draw() } }
  requestAnimationFrame(now)
  setTimeout(now, 200) // a background tab gets no animation frames, but its title must be updated
}

/**
 * Connects to receive the list, the named master and, if requested, all instances. The node does not
 * resend known masters.
 */
export function connect(name = master, withInstances = instances) {
  if (name !== master) { live.detail = null; live.explanation = null; live.missing = null }
  master = name
  instances = withInstances
  if (!instances) forgetInstances()
  source?.close()
  if (live.logout) return
  const query = new URLSearchParams({ master })
  if (instances) query.set("instances", "1")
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
  on<InstancesUpdate>("instances", takeInstances)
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

/** Closes the connection for a logout, and forgets the user. */
export function disconnect(logout: { error: string }) {
  source?.close()
  clearTimeout(timer)
  live.logout = logout
  live.overview = live.lost = null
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

/**
 * Disconnects while the page is hidden, and resumes when it is visible. The browser may have
 * suspended the page before it could disconnect.
 */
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
  worst = new Map(Object.entries(o.worst))
  const v = o.status.verdict
  leaderless = v.findings.find(f => f.code === "no_leader" || f.code === "no_majority")
  notServed = new Map()
  for (const name of v.unknown_masters) notServed.set(name, "unknown")
  for (const name of v.failing_masters) notServed.set(name, "failing")
  for (const m of live.list) {
    const state = stateIn(m)
    if (state.rank !== m.state.rank || state.text !== m.state.text || state.kind !== m.state.kind) live.version++
    m.state = state
  }
}

/** The worst problem of each master, and the problem that affects all masters. */
let worst = new Map<string, Problem>()
let leaderless: Problem | undefined
let notServed = new Map<string, Service>()

/** Returns the verdict on the clients of a master. It is unknown until the node has judged that master. */
export function serviceOf(m: Known | undefined): Service {
  const s = live.overview?.status
  if (!m || !s || s.revision < m.since || s.verdict.service === "SERVICE_UNSPECIFIED") return "unknown"
  return notServed.get(m.name) ?? "served"
}

const stateIn = (m: Known) => stateOf(m, worst.get(m.name) ?? leaderless, serviceOf(m))

function take(m: Masters) {
  if (m.reset) { live.masters.clear(); live.list = []; live.synced = false }
  for (const row of m.masters ?? []) {
    const old = live.masters.get(row.name)
    if (old && old.epoch !== row.epoch) worst.delete(row.name) // the problem concerned the previous master
    const zone = row.zone ?? "" // an unknown zone is omitted, and must still replace the previous one
    const since = old?.address === row.address ? old.since : m.revision
    const known = Object.assign(old ?? {}, row, { zone, since, key: `${row.name} ${row.address} ${zone}`.toLowerCase() }) as Known
    known.state = stateIn(known)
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

/**
 * Sends a command, a login or a logout, and returns the node's response or refusal. If the node did
 * not respond, the refusal has no reason.
 */
export async function send<T>(path: string, body: unknown): Promise<{ ok: T } | { refused: Refusal }> {
  try {
    const r = await fetch("/dashboard/" + path, { method: "POST", body: JSON.stringify(body), signal: AbortSignal.timeout(patience) })
    const text = await r.text()
    const value: unknown = text ? JSON.parse(text) : null
    return r.ok ? { ok: value as T } : { refused: (value as Refusal | null) ?? { reason: "", error: `the request returned HTTP status ${r.status}` } }
  } catch (e) {
    return { refused: { reason: "", error: "the node did not respond" + ((e as Error).name === "TimeoutError"
      ? ` within ${patience / 1000} s. If the dashboard is open in several windows, close some of them, because a browser allows only six connections per host` : "") } }
  }
}
