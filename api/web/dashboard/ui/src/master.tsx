import { Candidates } from "./candidates"
import { OrderDialog } from "./dialog"
import { Failovers } from "./failovers"
import { BackLink, colour, Findings, isProblem, isUrgent } from "./findings"
import { badgeOf, isFailing } from "./health"
import { live, serviceOf } from "./live"
import { MasterOrders, ReplicaOrders } from "./orders"
import type { Service } from "./state"
import { membership, predictedLoss } from "./sync"
import type { Detail, Explanation, Finding, Instance, Master, Observation } from "./types"
import { at, by, bytes, count, seenDown, span, word } from "./format"

export function MasterPage({ name }: { name: string }) {
  const d = live.detail
  return <>
    <BackLink />
    {live.missing ? <><h1>{name}</h1><p class="error" role="alert">{live.missing.error}.</p></>
      : !d ? <><h1>{name}</h1><p class="dim" role="status">Loading…</p></> : <Shown d={d} />}
  </>
}

function Shown({ d }: { d: Detail }) {
  const m = sinceSwitch(d)
  const x = live.explanation
  const replicas = m.instances.filter(i => !isMaster(i, m))
  const down = replicas.filter(i => isFailing(i.state)).length
  const v = live.overview?.status.verdict
  const found = v?.findings.filter(f => concerns(f, m)) ?? []
  const service = serviceOf(live.masters.get(m.name))
  return <>
    <section class={"verdict " + (live.lost ? "busy" : colour(service, found))} aria-live="polite">
      <h1>{m.name}</h1>
      <p><b>{live.lost && "Last known status: "}{stateLine(m, x, service, found.find(f => f.master && isProblem(f)))}.</b> {m.hold ? `The master on record is ${at(m.address)}` : `The master is ${at(m.address)}`}{m.zone && ` in zone ${m.zone}`}{m.epoch > 0 && `, epoch ${m.epoch}`}, with {count(replicas.length, "replica")}{down > 0 && `, ${down} down`}.</p>
      {x && x.writes_need.length > 0 && <p>The master accepts writes only while {x.writes_need.map(at).join(" and ")} {x.writes_need.length === 1 ? "is" : "are"} in sync.</p>}
      {m.pause && <p>Paused {by(m.pause)}.</p>}
      {m.hold && <p>Held {by(m.hold)}.</p>}
      <Findings of={found} />
    </section>
    {!m.hold && <MasterOrders m={m} />}
    <OrderDialog m={m} failovers={d.failovers.failovers} />
    <div class="pair">
      <section><h2>Instances</h2><Tree m={m} /></section>
      {x && <Explained m={m} x={x} />}
    </div>
    <Failovers list={d.failovers.failovers} />
    <details>
      <summary>Options</summary>
      <dl>{d.options.map(([name, value]) => <div key={name}><dt>{name}</dt><dd>{value}</dd></div>)}</dl>
    </details>
  </>
}

/**
 * Returns the master without the replication sources that were read before the last switch; they
 * are read again within 10 s. A held master keeps all its observations.
 */
function sinceSwitch({ now_ms, master: m, failovers }: Detail): Master {
  const switched = Math.max(0, ...failovers.failovers.map(f => (f.switched_at ? Date.parse(f.switched_at) : 0)))
  const fresh = (o: Observation | null) => o && now_ms - o.info_age_ms < switched ? { ...o, info_age_ms: -1, follows: null } : o
  return m.hold ? m : { ...m, instances: m.instances.map(i => ({ ...i, observation: fresh(i.observation) })) }
}

const isMaster = (i: Instance, m: Master) => at(i.address) === at(m.address)

/** Reports whether a finding is about a master, or is about the nodes and matters to that master. */
function concerns(f: Finding, m: Master): boolean {
  if (f.master) return f.master === m.name
  return isProblem(f) || isUrgent(f) && f.affected_masters.includes(m.name)
}

const isStuck = (m: Master) => live.overview?.status.verdict.findings.some(f => f.master === m.name && f.code === "failover_stuck")

/** Summarizes the master's state in one line. The findings show its problems and their severity. */
function stateLine(m: Master, x: Explanation | null, service: Service, worst: Finding | undefined): string {
  if (m.hold) return "Held: the cluster takes no action until an operator decides"
  if (m.failover && !m.failover.switched) return isStuck(m) ? "The failover is stuck" : `Switching to ${at(m.failover.to)}`
  switch (word(m.status, "MASTER_STATUS_")) {
    case "odown": return "The master is down"
    case "sdown": return m.down_votes > 0
      ? `The master is reported down by ${count(m.down_votes, "node")}; the quorum is ${m.options["quorum"]}` : "This node sees the master as down"
    case "auth-rejected": return "Authentication to the master failed"
    case "unknown": return "The master has never been reached"
  }
  if (worst && ["master_silent", "master_down"].includes(worst.code)) return "The master is not responding"
  if (service === "failing") return "Clients are failing"
  if (service === "unknown") return "Unknown whether clients are served"
  if (worst) return "Up, but there is a problem"
  if (!x) return "Up"
  if (x.failover_blockers.length === 0) return "Up and ready for failover"
  return m.instances.length > 1 ? "Up, but a failover is not possible now" : "Up, but there is no replica to fail over to"
}

/**
 * Reports whether an instance claims the master role. The recorded role is used if there is no
 * current observation, and for the recorded master unless it is held, because a new master may not
 * have been read since its promotion.
 */
function saysMaster(i: Instance, m: Master): boolean {
  const o = i.observation
  return o?.connected && !o.down && o.info_age_ms >= 0 && (m.hold || !isMaster(i, m)) ? !o.follows : isMaster(i, m)
}

/**
 * Shows the replication tree as the instances report it: masters first, and below each instance its
 * replicas.
 */
function Tree({ m }: { m: Master }) {
  const known = new Set(m.instances.map(i => at(i.address)))
  const leader = (i: Instance) => {
    const of = at(i.observation?.follows ?? null)
    return saysMaster(i, m) ? "" : known.has(of) && of !== at(i.address) ? of : at(m.address)
  }
  const seen = new Set<string>()
  const branch = (of: string) => {
    const below = m.instances.filter(i => leader(i) === of && !seen.has(at(i.address)))
    below.forEach(i => seen.add(at(i.address)))
    return below.length > 0 && <ul>{below.map(i => <li key={at(i.address)} class={of ? linkOf(i) : "root"}>
      <Card i={i} m={m} />{branch(at(i.address))}</li>)}</ul>
  }
  const whole = branch("")
  const rest = m.instances.filter(i => !seen.has(at(i.address))) // replicas that form a replication cycle
  return <div class="tree">{whole}{rest.length > 0 && <ul>{rest.map(i => <li key={at(i.address)} class="bad"><Card i={i} m={m} /></li>)}</ul>}</div>
}

/** Returns the style of the line to a replica. */
function linkOf(i: Instance): string {
  return i.state === "ok" ? "good" : i.state === "unknown" ? "unread" : "bad"
}

function Card({ i, m }: { i: Instance; m: Master }) {
  const o = i.observation
  const top = saysMaster(i, m)
  const [kind, state] = badgeOf(i.state, !!i.maintenance)
  return <div class={"card " + kind}>
    <p><b>{at(i.address)}</b> <span class={"badge " + kind}>{state}</span></p>
    <p>{top ? "master" : "replica"}{i.zone && ` in zone ${i.zone}`}{o && (isFailing(i.state) ? o.last_reply_age_ms >= 0 && `, last response ${span(o.last_reply_age_ms)} ago`
      : <>{!top && !i.quarantine && link(o, at(m.address))}{o.version && <span class="dim">, {o.valkey_version ? `Valkey ${o.valkey_version}` : `Redis ${o.version}`}</span>}</>)}</p>
    {top !== isMaster(i, m) && <p>The cluster expects this instance to be {top ? "a replica" : "the master"}.</p>}
    {m.sync_set && !isMaster(i, m) && <p>{membership(m, i.address)}</p>}
    {i.votes.length > 0 && <p>{seenDown(i.votes)}.</p>}
    {o?.tls_error ? <p>TLS: {o.tls_error}</p> : o?.last_error && <p>Last error: {o.last_error}</p>}
    {i.maintenance && <p>Maintenance mode enabled {by(i.maintenance)}.</p>}
    {i.quarantine && <p>Quarantined with {count(i.quarantine.keys, "key")}; the master had {i.quarantine.master_keys}.
      {o?.unsaved_data && " It has data that exists only in memory."}</p>}
    {!isMaster(i, m) && <ReplicaOrders i={i} />}
  </div>
}

function link(o: Observation, master: string): string {
  if (o.info_age_ms < 0) return ", link status not known yet"
  const follows = at(o.follows)
  return (follows === master ? "" : ` of ${follows}`)
    + (o.link_up ? `, ${o.lag_bytes < 0 ? "lag unknown" : o.lag_bytes === 0 ? "no lag" : bytes(o.lag_bytes) + " behind"}`
      : o.link_down_ms < 0 ? ", link never up" : `, link down for ${span(o.link_down_ms)}`)
}

/**
 * Shows which replica would win a failover now, and why the others would not. If the master is
 * down, shows what blocks its failover.
 */
function Explained({ m, x }: { m: Master; x: Explanation }) {
  const down = /_[OS]DOWN$/.test(m.status) || !!m.failover && !m.failover.switched
  const blockers = x.failover_blockers.filter(b => b.code !== "in_progress") // the state line already shows this
  if (m.hold || down && (blockers.length === 0 || m.failover && !isStuck(m))) return null
  const besides = x.switchover_blockers.filter(b => !down && !blockers.some(f => f.code === b.code))
  const lost = predictedLoss(m, x)
  return <section>
    <h2>{down ? "Failover blockers" : "If the master failed now"}</h2>
    {blockers.length > 0 ? <>
      {!down && <p><b>No replica can take over until the following is fixed:</b></p>}
      <ul>{blockers.map(b => <li key={b.code}>{b.detail}</li>)}</ul>
    </> : <p><b>{at(x.winner)}</b> would take over. {lost !== "unknown" ? lost && `Predicted data loss: ${lost}.`
      : x.candidates.some(c => c.chosen && c.behind_bytes === 0) ? "It had no replication lag at the last check. Later writes could be lost."
        : "The amount of unreplicated writes is unknown."}</p>}
    {besides.length > 0 && <><p>A switchover is {blockers.length > 0 && "also "}blocked by the following:</p><ul>{besides.map(b => <li key={b.code}>{b.detail}</li>)}</ul></>}
    {blockers.length === 0 && <Candidates list={x.candidates} won="would be chosen" lost="not chosen" />}
  </section>
}
