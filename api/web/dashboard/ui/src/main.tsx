import { render } from "preact"
import { useEffect } from "preact/hooks"
import { changePage, pageOf } from "./focus"
import { InstancesPage } from "./instances"
import { connect, live, onChange } from "./live"
import { Login } from "./login"
import { logout, LogoutPage, resumeLogout } from "./logout"
import { OverviewPage } from "./overview"
import { MasterPage } from "./master"
import { listLink, rememberList, route } from "./route"
import { span } from "./format"

let shown = route()
rememberList(shown)

function App() {
  const o = live.overview
  useEffect(() => {
    const where = shown.master || (shown.instances ? "Instances" : o?.status.cluster_name ?? "")
    document.title = (live.lost ? "? " : "") + (o?.status.verdict.need_operator ? "! " : "") + (where ? where + " – " : "") + "sentineld"
  })
  return <>
    <header>
      <a class="brand" href={listLink("masters")}>sentineld</a>
      <a href={listLink("instances")} aria-current={shown.instances ? "page" : undefined}>Instances</a>
      {o && <span class="dim">{o.status.cluster_name && `cluster ${o.status.cluster_name}, `}as seen by node {o.status.node_id}</span>}
      <span class="push" />
      {o?.who.user && !live.refused ? <button onClick={logout}>Log out {o.who.user}</button> : o?.who.login && !live.refused && <button onClick={login}>Log in</button>}
    </header>
    <Old />
    <main tabIndex={-1} class={live.lost ? "stale" : ""}>
      {live.logout ? <LogoutPage error={live.logout.error} /> : live.refused || asked ? <Login why={live.refused} done={() => { asked = false; live.refused = null; connect() }} leave={live.refused ? undefined : () => { asked = false; draw() }} />
        : !o && !live.synced ? <p class="dim" role="status">Loading…</p>
          : shown.master ? <MasterPage key={shown.master} name={shown.master} /> : shown.instances ? <InstancesPage route={shown} /> : <OverviewPage route={shown} />}
    </main>
  </>
}

/**
 * Warns that the page may be stale because it has lost its node or the node has lost its leader,
 * and links to the other nodes.
 */
function Old() {
  const s = live.overview?.status
  const age = !s ? 0 : s.age_ms < 0 ? s.uptime_ms : s.age_ms
  if (live.logout || live.refused || (!live.lost && age < 3000)) return null // an election takes less than 3 s
  const others = (live.overview?.nodes.nodes ?? []).filter(n => !n.self && n.http)
  return <div class="lost" role="alert">
    {live.lost ? <><b>Not connected</b> for {span(Date.now() - live.lost.since)}: {live.lost.why}. The data shown may be stale. Reconnecting…</>
      : <><b>Node {s!.node_id} has no contact with a leader.</b> Its view of the cluster is {span(age)} old. Other nodes may have failed over masters since then.</>}
    {others.length > 0 && <> Other nodes: {others.map(n => <> <a href={`${location.protocol}//${n.http!.host.includes(":") ? `[${n.http!.host}]` : n.http!.host}:${n.http!.port}/${location.hash}`}>{n.node_id}</a></>)}</>}
  </div>
}

let asked = false

function login() {
  asked = true
  draw()
}

const root = document.createElement("div")
const draw = () => render(<App />, root)
document.body.append(root)
onChange(draw)
addEventListener("hashchange", () => {
  const before = shown
  shown = route()
  rememberList(shown)
  if (pageOf(before) === pageOf(shown)) return draw()
  connect(shown.master, shown.instances)
  changePage(before, shown, draw)
})
setInterval(() => { if (live.lost && !document.hidden) draw() }, 1000)
resumeLogout()
connect(shown.master, shown.instances)
