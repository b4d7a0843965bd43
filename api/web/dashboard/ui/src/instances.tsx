import { useMemo } from "preact/hooks"
import { BackLink } from "./findings"
import { useReturnToRow } from "./focus"
import { at, bytes, count } from "./format"
import { badgeOf, isFailing } from "./health"
import { inventory, roleOf, type Listed } from "./inventory"
import { live } from "./live"
import { MasterName } from "./name"
import { list, type Route } from "./route"
import { useVisibleRows } from "./visible"

/** The heading of a host. It counts all instances of the host, including those that a filter hides. */
interface Host { host: string; instances: number; masters: number; failing: number }

const shows: Record<string, [string, (i: Listed) => boolean]> = {
  "": ["All", () => true],
  attention: ["Not OK", i => i.state !== "ok" || i.maintenance],
  masters: ["Masters", i => roleOf(i) === "master"],
}

/** Returns the lines of the table: the heading of each host, followed by its matching instances. */
function select(r: Route): { lines: (Host | Listed)[]; matches: number } {
  const words = r.search.toLowerCase().split(/\s+/).filter(Boolean)
  const shown = shows[r.show]?.[1] ?? (() => true)
  const lines: (Host | Listed)[] = []
  let host: Host | undefined
  let headed = false
  let matches = 0
  for (const i of inventory.list ?? []) {
    if (host?.host !== i.address.host) { host = { host: i.address.host, instances: 0, masters: 0, failing: 0 }; headed = false }
    host.instances++
    if (roleOf(i) === "master") host.masters++
    if (isFailing(i.state)) host.failing++
    if (!shown(i) || !words.every(w => i.key.includes(w))) continue
    if (!headed) { lines.push(host); headed = true }
    lines.push(i)
    matches++
  }
  return { lines, matches }
}

const columns: [string, string][] = [
  ["name", "Master"], ["address", "Address"], ["zone", "Zone"], ["role", "Role"], ["state", "State"], ["lag number", "Lag"],
  ["keys number", "Keys"], ["memory number", "Memory / max"], ["clients number", "Clients"], ["release", "Release"],
]

/** Lists the instances of all masters, grouped by host. Only the visible rows are rendered. */
export function InstancesPage({ route }: { route: Route }) {
  const all = inventory.list
  const { lines, matches } = useMemo(() => select(route), [all, inventory.version, route.search, route.show])
  const { body, view } = useVisibleRows()
  useReturnToRow(body, view.height, address => all && lines.findIndex(line => "address" in line && at(line.address) === address))
  const observer = live.overview?.nodes.nodes.some(n => n.self && n.role === "NODE_ROLE_OBSERVER")
  return <>
    <BackLink />
    <h1>Instances</h1>
    <p class="dim">{observer ? "This node is an observer, and does not read the instances. Use the dashboard of a voter."
      : "Values are normally up to 10 s old. A question mark means that this node has no current reading."}</p>
    <div class="tools">
      <input type="search" aria-label="Search instances by master, address, zone, state or release" placeholder="Search by master, host or zone"
        value={route.search} onInput={e => list({ search: e.currentTarget.value })} />
      <select aria-label="Show" value={route.show} onChange={e => list({ show: e.currentTarget.value })}>
        {Object.entries(shows).map(([k, [name]]) => <option key={k} value={k}>{name}</option>)}
      </select>
      <span class="dim" role="status">{!all ? "Loading…" : (matches === all.length ? "" : `${matches.toLocaleString("en")} of `) + count(all.length, "instance")}</span>
    </div>
    <div class="table instances" role="table" aria-label="Instances" aria-rowcount={lines.length + 1}>
      <div class="row head" role="row" aria-rowindex={1}>
        {columns.map(([key, name]) => <span key={key} class={key} role="columnheader">{name}</span>)}
      </div>
      <div class="rows" role="rowgroup" ref={body} style={{ height: lines.length * view.height + "px" }}>
        {lines.slice(view.from, view.to).map((line, n) => {
          const place = { role: "row", "aria-rowindex": view.from + n + 2, style: { top: (view.from + n) * view.height + "px" } } as const
          return "host" in line ? <div key={line.host} class="row host" {...place}><HostCell h={line} /></div>
            : <div key={at(line.address)} class="row" data-row={at(line.address)} {...place}><Cells i={line} /></div>
        })}
      </div>
    </div>
    {all && matches === 0 && <p class="dim">{all.length ? "No instances match." : "No masters are monitored."}</p>}
  </>
}

function HostCell({ h }: { h: Host }) {
  return <span role="rowheader" aria-colspan={columns.length}>
    <b>{h.host}</b> <span class="dim">{count(h.masters, "master")}, {count(h.instances - h.masters, "replica")}</span>
    {h.failing > 0 && <> <span class="badge bad">{h.failing} of {h.instances} failing</span></>}
  </span>
}

function Cells({ i }: { i: Listed }) {
  const [colour, state] = badgeOf(i.state, i.maintenance)
  const kind = live.lost ? "plain" : colour
  return <>
    <span class="name" role="cell"><MasterName name={i.master} /></span>
    <span class="address" role="cell" title={at(i.address)}>{at(i.address)}</span>
    <span class="zone" role="cell" title={i.zone}>{i.zone}</span>
    <span class="role" role="cell">{roleOf(i)}</span>
    <span class="state" role="cell" title={state}><span class={"badge " + kind}>{state}</span></span>
    <span class="lag number" role="cell">{roleOf(i) === "replica" && <><Label of="lag" />{i.lag_bytes === null ? "?" : bytes(i.lag_bytes)}</>}</span>
    <span class="keys number" role="cell"><Label of="keys" />{i.keys?.toLocaleString("en") ?? "?"}</span>
    <span class="memory number" role="cell"><Label of="memory" />{i.used_memory_bytes === null ? "?"
      : `${memory(i.used_memory_bytes)} / ${i.max_memory_bytes ? memory(i.max_memory_bytes) : "none"}`}</span>
    <span class="clients number" role="cell"><Label of="clients" />{i.clients?.toLocaleString("en") ?? "?"}</span>
    <span class="release" role="cell">{i.release ?? <><Label of="release" />?</>}</span>
  </>
}

/** Names a value on a narrow screen, which has no column headings. */
const Label = ({ of }: { of: string }) => <span class="label" aria-hidden="true">{of} </span>

/** Formats a size in the binary units of used_memory_human, as sentinelctl instances does. */
function memory(size: number): string {
  let unit = 0
  for (; size >= 1023.5; unit++) size /= 1024
  return Number(size.toFixed(size < 100 ? 1 : 0)) + "BKMGTPE".charAt(unit)
}
