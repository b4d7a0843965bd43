import { useMemo } from "preact/hooks"
import { Outcome } from "./failovers"
import { clusterColour, Findings } from "./findings"
import { useReturnToRow } from "./focus"
import { live, type Known } from "./live"
import { MasterName } from "./name"
import { list, masterLink, type Route } from "./route"
import type { ClusterNode, Failover, Overview } from "./types"
import { useVisibleRows } from "./visible"
import { at, count, isLost, kindOf, span, time, took } from "./format"

export function OverviewPage({ route }: { route: Route }) {
  return <>
    {live.overview && <><Verdict o={live.overview} /><Nodes nodes={live.overview.nodes.nodes} led={!!live.overview.status.leader_node_id} /><Last list={live.overview.failovers.failovers} /></>}
    <Masters route={route} />
  </>
}

/** Shows the node's health report: whether an operator must act, and on what. */
function Verdict({ o }: { o: Overview }) {
  const v = o.status.verdict
  const { entries, more } = o.incidents
  return <section class={"verdict " + (live.lost ? "busy" : clusterColour(v))} aria-live="polite">
    <h1>{live.lost ? "Status unknown: this page is not connected" : v.headline}</h1>
    {live.lost && <p>Last known status: {v.headline}.</p>}
    {o.status.masters === 0 && <p>No masters are monitored yet. To add one, run <code>sentinelctl monitor NAME HOST PORT QUORUM</code></p>}
    <Findings of={entries} linked />
    {more > 0 && <p>Run <code>sentinelctl doctor</code> to see {count(more, "more finding")}.</p>}
  </section>
}

function Nodes({ nodes, led }: { nodes: ClusterNode[]; led: boolean }) {
  return <section>
    <h2>Nodes</h2>
    <ul class="nodes">{nodes.map(n => {
      const lost = isLost(n)
      const fault = n.damaged ? "damaged" : n.diverged ? "diverged" : ""
      const [kind, state] = fault ? ["busy", fault]
        : lost ? ["busy", n.heard === false ? "unreachable" : "no response"] : !led ? ["busy", "no leader"]
        : ["good", n.leader ? "leader" : n.voter ? "follower" : "observer"]
      const name = n.node_id || n.raft_id
      return <li key={n.raft_id} class={lost || fault ? "busy" : ""}>
        <b>{n.http && !n.self ? <a href={`${location.protocol}//${n.http.host.includes(":") ? `[${n.http.host}]` : n.http.host}:${n.http.port}/`}>{name}</a> : name}</b>
        <span class={"badge " + kind}>{state}</span>
        <small>{n.zone && <>zone {n.zone}<br /></>}{lost ? (n.last_contact_ms === null ? "" : `last contact ${span(n.last_contact_ms)} ago`)
          : [n.self && "this node", n.drain && "drained", n.uptime_ms !== null && `up for ${span(n.uptime_ms)}`, n.lag_entries ? `${n.lag_entries} entries behind` : ""].filter(Boolean).join(", ")}</small>
      </li>
    })}</ul>
  </section>
}

const shows: Record<string, [string, (m: Known) => boolean]> = {
  "": ["All", () => true],
  attention: ["Not OK", m => m.state.kind !== "good"],
  down: ["Down", m => m.status === "odown" || m.status === "sdown" || !!m.state.down],
  paused: ["Paused or held", m => m.paused !== null || m.held !== null],
}

const text = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0)
const sorts: Record<string, (a: Known, b: Known) => number> = {
  state: (a, b) => a.state.rank - b.state.rank,
  name: () => 0,
  address: (a, b) => text(a.address, b.address),
  replicas: (a, b) => a.replicas - b.replicas,
  epoch: (a, b) => b.epoch - a.epoch,
}
const columns: [string, string][] = [["state", "State"], ["name", "Name"], ["address", "Master"], ["replicas", "Replicas"], ["epoch", "Epoch"]]

function select(r: Route): Known[] {
  const words = r.search.toLowerCase().split(/\s+/).filter(Boolean)
  const shown = shows[r.show]?.[1] ?? (() => true)
  const by = sorts[r.sort.replace("-", "")] ?? sorts["state"]!
  const sign = r.sort.startsWith("-") ? -1 : 1
  return live.list // mostly still sorted from the previous call
    .sort((a, b) => sign * (by(a, b) || text(a.name, b.name)))
    .filter(m => shown(m) && words.every(w => m.key.includes(w)))
}

function Last({ list }: { list: Failover[] }) {
  return list.length === 0 ? null : <section>
    <h2>Recent failovers</h2>
    <ul class="last">{list.map(f => <li key={f.operation_id}>
      <Outcome f={f} /> <a href={masterLink(f.master)}>{f.master}</a> {kindOf(f)} to {at(f.to)}{f.switched_at && ` in ${took(f)}`} <span class="dim">{time(f.begun_at)}</span>
      {f.switched && f.loss_description && <div class={f.loss_bytes ? "" : "dim"}>Writes lost: {f.loss_description}.</div>}
    </li>)}</ul>
  </section>
}

/**
 * Lists the masters. Only the visible rows are rendered, so thousands cost no more than one
 * screenful.
 */
function Masters({ route }: { route: Route }) {
  const rows = useMemo(() => select(route), [live.version, route.search, route.show, route.sort])
  const { body, view } = useVisibleRows()
  useReturnToRow(body, view.height, name => rows.findIndex(m => m.name === name))
  const sort = route.sort || "state"
  return <section>
    <h2>Masters</h2>
    <div class="tools">
      <input type="search" aria-label="Search masters by name or address" placeholder="Search by name or address" value={route.search}
        onInput={e => list({ search: e.currentTarget.value })} />
      <select aria-label="Show" value={route.show} onChange={e => list({ show: e.currentTarget.value })}>
        {Object.entries(shows).map(([k, [name]]) => <option key={k} value={k}>{name}</option>)}
      </select>
      <span class="dim" role="status">{rows.length === live.masters.size ? count(rows.length, "master") : `${rows.length} of ${count(live.masters.size, "master")}`}</span>
    </div>
    <div class="table" role="table" aria-label="Masters" aria-rowcount={rows.length + 1}>
      <div role="rowgroup"><div class="row head" role="row" aria-rowindex={1}>{columns.map(([key, name]) => {
        const way = sort === key ? "ascending" : sort === "-" + key ? "descending" : "none"
        return <span key={key} class={key} role="columnheader" aria-sort={way}>
          <button onClick={() => list({ sort: way === "ascending" ? "-" + key : key })}>{name}{way === "ascending" ? " ↑" : way === "descending" ? " ↓" : ""}</button>
        </span>
      })}</div></div>
      <div class="rows" role="rowgroup" ref={body} style={{ height: rows.length * view.height + "px" }}>
        {rows.slice(view.from, view.to).map((m, i) => <RowOf key={m.name} m={m} at={view.from + i} height={view.height} />)}
      </div>
    </div>
    {rows.length === 0 && <p class="dim">{live.masters.size ? "No masters match." : "No masters are monitored."}</p>}
  </section>
}

function RowOf({ m, at, height }: { m: Known; at: number; height: number }) {
  return <div class="row" role="row" data-row={m.name} aria-rowindex={at + 2} style={{ top: at * height + "px" }}>
    <span class="state" role="cell"><span class={"badge " + m.state.kind}>{m.state.text}</span></span>
    <span class="name" role="cell"><MasterName name={m.name} /></span>
    <span class="address" role="cell">{m.moving !== null && m.moving !== m.address ? "→ " + m.moving
      : <>{m.address}{m.zone && <span class="dim"> {m.zone}</span>}</>}</span>
    <span class="replicas" role="cell">{m.replicas}<span class="unit"> replica{m.replicas !== 1 && "s"}</span>{m.down > 0 && `, ${m.down} down`}{m.maintenance > 0 && `, ${m.maintenance} maint.`}</span>
    <span class="epoch" role="cell">{m.epoch}</span>
  </div>
}
