// Runs one scenario of the dashboard or the documentation site in a real Chromium, and exits with status 1 on any error.
// Usage: node scenarios.mjs SCENARIO URL CONTROL [PICTURES]
import { createRequire } from "node:module"
import { readFileSync } from "node:fs"
import assert from "node:assert/strict"

const require = createRequire(process.env.MODULES + "/")
const { chromium } = require("playwright-core")
const axe = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8")
const [, , scenario, url, control, pictures] = process.argv

/** Runs a command of the Go test, which acts on the cluster, and returns its result. */
async function lab(command) {
  const r = await fetch(`${control}/${command}`)
  const text = await r.text()
  assert.ok(r.ok, `${command}: ${text}`)
  return text
}

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM, args: ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
})
const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, bypassCSP: false })
const page = await context.newPage()
page.setDefaultTimeout(15_000)
const errors = []
let expected = /^$/ // console errors that a scenario causes on purpose
page.on("console", m => { if (m.type() === "error" && !expected.test(m.text())) errors.push(m.text()) })
page.on("pageerror", e => errors.push(String(e)))

const see = (text, options) => page.getByText(text, options).filter({ visible: true }).first().waitFor() // ignores text in a collapsed warning
const gone = text => page.getByText(text).first().waitFor({ state: "detached" })

/** Simulates that a tab is hidden or visible. In this browser, all tabs are visible. */
const hide = (tab, hidden) => tab.evaluate(hidden => {
  Object.defineProperty(document, "hidden", { value: hidden, configurable: true })
  document.dispatchEvent(new Event("visibilitychange"))
}, hidden)

// Axe is slow, so a short run checks the dark scheme only on the first page of each scenario.
let darkChecked = false

/** Checks a page with axe, checks that it fits each width, and takes its screenshots. */
async function look(name) {
  const schemes = process.env.ALL_SCHEMES || pictures || !darkChecked ? ["dark", "light"] : ["light"]
  darkChecked = true
  if (!await page.evaluate(() => "axe" in globalThis)) await page.evaluate(axe)
  for (const colorScheme of schemes) {
    await page.emulateMedia({ colorScheme })
    const found = await page.evaluate(() => axe.run())
    assert.deepEqual(found.violations.map(v => `${v.id}: ${v.nodes.map(n => n.html + " " + n.failureSummary).join("; ")}`), [], `${name}, ${colorScheme}`)
    if (pictures && colorScheme === "dark") await page.screenshot({ path: `${pictures}/${name}-dark.png` })
  }
  const fullPage = name !== "many" && await page.locator("dialog[open]").count() === 0 // a dialog's backdrop covers only the viewport
  for (const width of [390, 800, 1440]) {
    await page.setViewportSize({ width, height: width === 390 ? 844 : 900 })
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than ${width} pixels`)
    if (pictures) await page.screenshot({ path: `${pictures}/${name}-${width}.png`, fullPage })
  }
}

/** Serves the page from its files, and replaces its event stream with one that tell writes to. */
async function mockNode() {
  await context.route("**/*", route => {
    const path = new URL(route.request().url()).pathname
    return route.fulfill({ path: "../../api/web/dashboard/page/" + (path === "/" ? "index.html" : path.replace("/dashboard/", "")) })
  })
  await page.addInitScript(() => {
    globalThis.EventSource = class extends EventTarget {
      constructor(url) { super(); this.url = url; globalThis.source = this }
      close() { this.closed = true }
    }
  })
  await page.clock.install()
}

// The messages of the mocked node.
const tell = (event, data) => page.evaluate(([event, data]) => source.dispatchEvent(new MessageEvent(event, { data: JSON.stringify(data) })), [event, data])
const a = port => ({ host: "10.0.0.1", port })
const since = "2026-12-23T12:00:00Z"
const ada = { actor: "ada", reason: "new kernel", since, until: null }
const row = (name, more) => ({ name, address: "10.0.0.1:1", status: "ok", votes: 0, quorum: 2, replicas: 2, down: 0, epoch: 0, paused: null, held: null, moving: null, ...more })
const masters = (...masters) => tell("masters", { cluster: "c", revision: 1, reset: true, synced: true, masters, removed: null })
const problem = (code, master, text, more) => ({ severity: "SEVERITY_PROBLEM", code, master, affected_masters: [], text, effect: "", advice: "", commands: [], settling: false, ...more })
const nodes = ["n1", "n2", "n3"].map(n => ({ node_id: n, raft_id: n, voter: true, leader: n === "n1", self: n === "n1", role: "x", heard: true, http: a(80), uptime_ms: 9e6, last_contact_ms: 0, lag_entries: 0, drain: null }))
const overview = (findings, leader_node_id = "n1", age_ms = 0, verdict = {}) => {
  const problems = findings.filter(f => f.severity === "SEVERITY_PROBLEM"), n = problems.length
  const headline = "Clients are served. " + (["No problems found", "1 problem needs attention"][n] ?? `${n} problems need attention`)
  return tell("overview", {
    who: { user: "ada", may: ["switchover", "failover", "pause", "resume"], login: true }, nodes: { nodes }, failovers: { failovers: [] },
    incidents: { entries: findings, more: 0 }, worst: Object.fromEntries(problems.map(p => [p.master, p])),
    status: {
      cluster_name: "prod", revision: 1, node_id: "n1", leader_node_id, masters: 3, uptime_ms: 9e6, age_ms,
      verdict: { headline, service: "SERVICE_SERVED", unknown_masters: [], failing_masters: [], findings, problems: n, warnings: findings.length - n, need_operator: n, ...verdict },
    },
  })
}
  const seen = more => ({ down: false, connected: true, auth_rejected: false, last_reply_age_ms: 10, info_age_ms: 10, version: "8.0.0", loading: false, follows: null, link_up: false, lag_bytes: 0, link_down_ms: 0, tls_error: "", ...more })
  const instance = (port, observation, state = "ok", votes = []) => ({ address: a(port), state, votes, observation: seen(observation), maintenance: null })
  const follows = port => ({ follows: a(port), link_up: true })
  const detail = (name, more, failovers = []) => tell("master", { options: [["quorum", "2"], ["down-after-milliseconds", "30000"]], failovers: { failovers }, now_ms: Date.parse(since), master: {
    name, address: a(1), epoch: 2, status: "MASTER_STATUS_OK", options: { quorum: 2 }, down_votes: 0, pause: null, hold: null, failover: null,
    instances: [instance(1), instance(2, follows(1)), instance(3, follows(1))], ...more,
  } })
  const explain = more => tell("explain", {
    winner: a(2), failover_blockers: [], switchover_blockers: [], warnings: [], writes_need: [], predicted_loss_kind: "LOSS_KIND_UNKNOWN", predicted_loss_bytes: null,
    candidates: [{ address: a(2), chosen: true, rejection: "", detail: "", priority: 100, behind_bytes: 0 }, { address: a(3), chosen: false, rejection: "priority", detail: "priority 100; 10.0.0.1:2 has 10", priority: 100, behind_bytes: 0 }], ...more,
  })

const texts = (of, ...want) => page.waitForFunction(([of, want]) => [...document.querySelectorAll(of)].map(e => e.innerText).join("; ") === want, [of, want.join("; ")])
const states = (...want) => texts(".rows .badge", ...want)
const focused = selector => page.waitForFunction(selector => document.activeElement.matches(selector), selector)

/** Counts the elements with green text or a green border. */
const greens = () => page.evaluate(() => [...document.querySelectorAll("main *")]
  .flatMap(e => [getComputedStyle(e), getComputedStyle(e, "::before")])
  .filter(style => [style.color, style.borderLeftColor, style.backgroundColor].some(colour => {
    const [r, g, b] = colour.match(/[\d.]+/g).map(Number)
    return g > r + 10 && g > b + 10
  })).length)

async function login(user, password) {
  await page.getByLabel("User").fill(user)
  await page.getByLabel("Password").fill(password)
  await page.keyboard.press("Enter")
}

const dialog = page.getByRole("dialog")
const confirmButton = dialog.locator("button.primary")

const scenarios = {
  async site() {
    // The theme asks GitHub for the repository's stars. The test stays on this machine.
    await context.route(target => !target.href.startsWith(url), route => route.fulfill({ json: {} }))
    await page.goto(url)
    if (pictures) await page.screenshot({ path: `${pictures}/site-home.png` })
    await page.getByRole("textbox", { name: "Search" }).pressSequentially("split-brain")
    const first = page.locator(".md-search-result__link").first()
    await first.and(page.locator('[href*="/concepts/data-safety/"]')).waitFor()
    if (pictures) await page.screenshot({ path: `${pictures}/site-search.png` })
    await first.click()
    await page.getByRole("heading", { level: 2, name: "Split-brain" }).first().waitFor()

    await page.goto(url + "reference/findings/#master_down")
    await page.locator("h3:target", { hasText: "master_down" }).waitFor()
    for (const path of ["concepts/data-safety", "guides/synchronous-mode"]) {
      await page.goto(`${url}${path}/`)
      await page.locator("article table").first().waitFor()
      if (pictures) await page.screenshot({ path: `${pictures}/site-${path.split("/")[1]}.png`, fullPage: true })
    }
  },

  async zones() {
    await page.goto(url)
    await page.locator(".nodes li", { hasText: "zone north" }).first().waitFor()
    await page.locator(".rows .address", { hasText: "north" }).waitFor()
    await lab("map")
    await page.getByRole("searchbox").fill("east")
    await page.locator(".rows .address", { hasText: "east" }).waitFor()
    await look("zones")
    await page.locator(".name a").click()
    await see("master in zone east")
    await see("replica in zone east")
  },

  async instances() {
    const streams = []
    page.on("request", r => { if (r.url().includes("/dashboard/watch")) streams.push(r.url()) })
    await page.goto(url)
    await see("1 master", { exact: true })
    assert.doesNotMatch(streams.join(), /instances/, "the front page must not request the instances")
    await page.getByRole("link", { name: "Instances" }).click()
    const host = page.locator(".instances .host", { hasText: "127.0.0.2" })
    const row = page.locator(".instances .host:has-text('127.0.0.2') + .row")
    await host.getByText("0 masters, 1 replica").waitFor()
    await row.filter({ hasText: /ok.*\/ 64M.*(Redis|Valkey) \d/ }).waitFor()

    await lab("kill")
    await host.getByText("1 of 1 failing").waitFor()
    assert.doesNotMatch(await row.innerText(), /64M|Redis|Valkey/, "a dead instance shows stale values")
    await look("instances")
    await page.getByRole("combobox").selectOption("attention")
    await see("1 of 4 instances")
    await page.reload()
    await see("1 of 4 instances")
    await lab("start")
    await see("No instances match")

    await page.getByRole("combobox").selectOption("")
    await page.getByRole("searchbox").fill("127.0.0.1")
    await see("3 of 4 instances")
    await page.locator(".instances .name a").first().click()
    await page.locator(".tree").waitFor()
    assert.doesNotMatch(streams.at(-1), /instances/, "the instances are still requested")

    // The search and the focus survive the visit to the master.
    await page.getByRole("link", { name: "Instances" }).click()
    await see("3 of 4 instances")
    await focused(".instances .name a")
    await page.locator(".instances .name a").first().click()
    await page.locator(".tree").waitFor()

    // A dead replica in maintenance gets no down votes, but no page counts it as healthy.
    await lab("maintain")
    await lab("kill")
    await page.locator(".card", { hasText: "127.0.0.2" }).getByText("sdown, maint.").waitFor()
    await see("with 3 replicas, 1 down")
    await page.getByRole("link", { name: "All masters" }).click()
    await page.locator(".rows .row", { hasText: "1 maint." }).getByText("maintenance", { exact: true }).waitFor()
  },

  async reading() {
    await page.goto(url)
    await see("Clients are served. No problems found")
    await see("leader", { exact: true })
    await look("front")

    // Search and open the result with the keyboard only.
    await page.getByRole("searchbox").focus()
    await page.keyboard.type("nothing like it")
    await see("No masters match")
    for (let i = 0; i < 15; i++) await page.keyboard.press("Backspace")
    await page.keyboard.type("mym")
    await page.waitForURL(/search=mym$/)
    for (let i = 0; i < 20 && !(await page.evaluate(() => document.activeElement.matches(".name a"))); i++) await page.keyboard.press("Tab")
    await page.keyboard.press("Enter")
    await see("Up and ready for failover")
    assert.match(page.url(), /#\/masters\/mymaster$/)
    assert.equal(await page.locator(".card").count(), 3)
    await see("Read-only.")
    await page.getByText("Options", { exact: true }).click()
    await see("down-after-milliseconds")
    await look("master")
    await page.getByText("Options", { exact: true }).click()

    // A real crash.
    const dead = await lab("crash")
    const seen = page.waitForFunction(dead => {
      const root = document.querySelector(".tree .root > .card b")
      return root && root.textContent !== dead && Date.now()
    }, dead, { polling: 10 })
    const shown = await (await seen).jsonValue()
    const late = shown - Number(await lab("switched"))
    console.log(`the page shows the new master ${late} ms after the switch`)
    assert.ok(late < 1000, `the new master is shown after ${late} ms`)
    await see("promote")
    const down = page.locator(".card", { hasText: "Seen as down by" })
    await down.waitFor()
    await look("crash")
    await lab("restart")
    await down.waitFor({ state: "detached" })

    // A browser allows six connections per host, so open more tabs than that.
    const tabs = []
    for (let i = 0; i < 7; i++) {
      const tab = await context.newPage()
      tabs.push(tab)
      await tab.goto(url)
      await tab.getByText("No problems found").first().waitFor()
      await hide(tab, true)
    }
    await Promise.all(tabs.map(tab => tab.close()))

    // A node dies and returns.
    await page.goto(url + "/#/")
    await see("No problems found")
    await see("Recent failovers")
    await see(/^Writes lost: .*at most \d+ s before the switch/)
    const node = await lab("kill-other")
    await page.locator(".nodes li.busy", { hasText: node }).waitFor()
    await see("1 problem needs attention")
    await see(`node ${node} is unreachable`)
    await look("node-lost")
    await lab("start-other")
    await see("No problems found")

    // The node that serves the page dies and returns.
    expected = /ERR_CONNECTION_REFUSED|ERR_INCOMPLETE_CHUNKED|ERR_CONNECTION_RESET|ERR_EMPTY_RESPONSE/
    await lab("kill-own")
    await see("Not connected")
    await see("Status unknown")
    assert.equal(await greens(), 0)
    await look("lost")
    await lab("start-own")
    await gone("Not connected")
    await see("No problems found")

    // Without a majority, the page shows its node's local state, with a notice.
    expected = /^$/
    await lab("kill-others")
    await see(/^node \S+ cannot reach a leader$/)
    await see("restart or reconnect nodes")
    await see(/has no contact with a leader\. Its view of the cluster is .* old/)
    await look("no-leader")
    assert.equal(await page.getByText("Not connected").count(), 0)

    // No node can now commit that a master is down, but the page still shows it.
    await lab("kill-orders")
    await page.locator(".rows .row", { hasText: "orders" }).getByText("down", { exact: true }).waitFor()
    await page.getByRole("link", { name: "orders" }).last().click()
    await see("This node sees the master as down.")
    await see("Failover blockers")
    await look("no-leader-master")
    await page.getByRole("link", { name: "All masters" }).click()
    await lab("start-orders")
    await lab("start-others")
    await see("No problems found")
  },

  async orders() {
    await page.goto(url + "/#/masters/mymaster")
    await see("Use your sentineld credentials")
    await look("login")
    expected = /401/
    await login("reader", "wrong")
    await see("Login failed: wrong password")
    assert.equal(await page.getByLabel("User").inputValue(), "reader")
    expected = /^$/
    await login("reader", "looks")
    await see("User reader has read-only access")
    assert.equal(await page.getByRole("button", { name: "Switch over" }).count(), 0)
    await page.getByRole("button", { name: "Log out reader" }).click()
    await see("Use your sentineld credentials")
    await login("ada", "orders")

    // A switchover is previewed and executed, and its steps are shown.
    await see("Up and ready for failover")
    const before = await page.locator(".tree .root > .card b").innerText()
    await look("orders")
    await page.getByRole("button", { name: "Switch over" }).click()
    await see(`will replace ${before} as the master`)
    await look("switchover")
    await page.getByRole("dialog").getByRole("button", { name: "Switch over" }).click()
    await page.waitForFunction(before => document.querySelector(".tree .root > .card b").textContent !== before, before)
    await see(/^Requested by: ada@127\.0\.0\.1\./)
    await see("caught up")
    await page.locator(".failover .badge", { hasText: "completed" }).waitFor()

    // A refusal is shown, and the action is disabled.
    expected = /409/
    await page.getByRole("button", { name: "Fail over" }).click()
    await see("force a failover, which may lose writes")
    assert.ok(await page.getByRole("dialog").getByRole("button", { name: "Fail over" }).isDisabled())
    await look("refused")
    await page.keyboard.press("Escape")
    expected = /^$/

    await page.getByRole("button", { name: "Pause" }).click()
    await page.getByLabel("Reason").fill("new kernel")
    await page.locator("dialog select").selectOption("1 hour")
    await look("pause")
    await page.getByRole("dialog").getByRole("button", { name: "Pause" }).click()
    await see("Paused by ada@127.0.0.1")
    await page.getByRole("link", { name: "All masters" }).click()
    await see("1 problem needs attention")
    await see("sentinelctl resume mymaster", { exact: true })
    await look("paused")
    await page.getByRole("link", { name: "mymaster" }).first().click()
    await page.getByRole("button", { name: "Resume" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Resume" }).click()
    await gone("Paused by ada@127.0.0.1")
    await page.getByRole("button", { name: "Maintenance" }).first().click()
    await page.getByRole("dialog").getByRole("button", { name: "Maintenance" }).click()
    await see("Maintenance mode enabled by ada@127.0.0.1")
    await look("maintenance")
    await page.getByRole("button", { name: "End maintenance" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "End maintenance" }).click()
    await gone("Maintenance mode enabled by ada@127.0.0.1")

    // A logout without a network is reported. It ends the session later, also after a reload.
    expected = /ERR_INTERNET_DISCONNECTED|ERR_FAILED/
    for (const reload of [false, true]) {
      const cookies = await context.cookies()
      await context.setOffline(true)
      await page.getByRole("button", { name: "Log out ada" }).click()
      await see("Logout failed: the node did not respond")
      assert.equal(await page.getByText("mymaster").count(), 0)
      if (reload) {
        await page.route("**/dashboard/logout", route => route.abort())
        await context.setOffline(false)
        await page.reload()
        await see("Logout failed")
        await look("logout-failed")
        await page.unroute("**/dashboard/logout")
      } else await context.setOffline(false)
      await see("Use your sentineld credentials")
      await context.addCookies(cookies) // the node itself must have ended the session
      await page.reload()
      await see("Use your sentineld credentials")
      await login("ada", "orders")
      await page.getByRole("button", { name: "Log out ada" }).waitFor()
    }
  },

  /** Changes the best replica and the master between a preview and its confirmation, in a real cluster. */
  async confirmations() {
    const previewed = async () => /(\S+) will replace (\S+) as/.exec(await dialog.getByText("will replace").innerText()).slice(1)
    const showsMaster = address => texts(".tree .root > .card b", address)
    await page.goto(url + "/#/masters/mymaster")
    await page.getByRole("button", { name: "Log in" }).click()
    await login("ada", "orders")
    await see("Up and ready for failover")
    expected = /409/

    // The previewed replica is promoted although another one has become the best, and the offsets have moved.
    await page.getByRole("button", { name: "Switch over" }).click()
    await dialog.getByRole("heading", { name: "Switch over: mymaster" }).waitFor()
    const [first] = await previewed()
    await lab("outrank")
    const request = page.waitForRequest("**/orders/switchover")
    await confirmButton.dblclick()
    await dialog.waitFor({ state: "detached" })
    await showsMaster(first)
    await lab("settle")

    // The same request acts only once.
    const again = await page.evaluate(async body => (await fetch("/dashboard/orders/switchover", { method: "POST", body })).json(), (await request).postData())
    assert.equal(again.changed, false)
    assert.equal(await lab("failovers"), "planned")

    // The previewed replica is no longer eligible. Naming it would normally override that.
    await page.getByRole("button", { name: "Fail over" }).click()
    await dialog.getByLabel("Force").check()
    const [excluded] = await previewed()
    await lab("exclude")
    await confirmButton.click()
    await see(/^Rejected: .*no replica of mymaster can be promoted/)
    await dialog.getByLabel("Force").check()
    assert.notEqual((await previewed())[0], excluded)
    assert.ok(await confirmButton.isDisabled(), "a new preview must be accepted first")
    await lab("include")

    // An automatic failover happens while the confirmation is on its way. The new master stays.
    await page.route("**/orders/failover", async route => { await lab("crash"); await route.continue() }, { times: 1 })
    await dialog.getByLabel("Continue with this new preview").check()
    await confirmButton.click()
    await see(new RegExp(`^Rejected: .*the master of mymaster is now \\S+, not ${first};`))
    await see("is not objectively down")
    assert.equal(await dialog.getByLabel("Force").isChecked(), false)
    await look("outdated")
    await page.keyboard.press("Escape")
    await lab("settle")
    assert.equal(await lab("failovers"), "automatic planned")

    // The master changes while a dialog is open. The new preview can be confirmed.
    await page.getByRole("button", { name: "Switch over" }).click()
    await previewed()
    const moved = await lab("switchover")
    await see(`The master is now ${moved}`)
    await dialog.getByLabel("New master").selectOption(await lab("replica")) // the automatic preview may have come too early
    const [last, replaced] = await previewed()
    assert.equal(replaced, moved)
    assert.ok(await confirmButton.isDisabled(), "a new preview must be accepted first")
    await dialog.getByLabel("Continue with this new preview").check()
    await confirmButton.click()
    await showsMaster(last)
  },

  /** Checks the verdict, long names, navigation and the results of a dialog, with a mocked node. */
  async details() {
    await mockNode()
    await page.goto(url)
    await page.clock.pauseAt(Date.now() + 60_000) // the page must not mistake a slow test for a silent node
    const drawn = async sent => { await sent; await page.clock.runFor(50) }
    const [one, two] = ["payments-prod-eu-shard-01", "payments-prod-eu-shard-02"]
    const banner = kind => page.locator(".verdict." + kind).waitFor()

    // Only a master that the node has judged as served is green.
    await drawn(masters(row(one), row(two)))
    await states("unknown", "unknown")
    await drawn(overview([]))
    await states("ok", "ok")
    await banner("good")
    await drawn(tell("masters", { cluster: "c", revision: 2, reset: false, synced: true, masters: [row("new")], removed: null }))
    await states("unknown", "ok", "ok")
    await masters(row(one), row(two))
    const doubt = problem("service_unknown", two, "clients may not be served", { severity: "SEVERITY_WARNING", clients_may_fail: true })
    await drawn(overview([doubt], "n1", 0, { service: "SERVICE_UNKNOWN", unknown_masters: [two] }))
    await states("unknown", "ok")
    await banner("busy")
    await see("clients may not be served")
    await drawn(overview([], "n1", 0, { service: "SERVICE_FAILING", failing_masters: [two] }))
    await states("failing", "ok")
    await banner("bad")
    await masters()
    await drawn(overview([], "n1", 0, { service: "SERVICE_UNSPECIFIED" }))
    await banner("good")

    // The end of a long name is visible at every width.
    const endsAreVisible = async () => {
      for (const width of [320, 700, 1100, 1440]) {
        await page.setViewportSize({ width, height: 900 })
        const ends = await page.locator(".rows .name").evaluateAll(cells => cells.map(cell => {
          const end = cell.querySelector("a").lastChild
          return end.scrollWidth <= end.clientWidth && end.getBoundingClientRect().right <= cell.getBoundingClientRect().right && end.textContent.slice(-3)
        }))
        assert.deepEqual(ends, ["-01", "-02"], `${width} pixels`)
      }
    }
    await masters(row(one), row(two))
    await drawn(overview([]))
    await endsAreVisible()
    await page.getByRole("link", { name: "Instances" }).click()
    await page.getByRole("heading", { name: "Instances" }).waitFor()
    const summary = (master, port) => ({ master, address: a(port), zone: "", role: "ROLE_MASTER", state: "ok", maintenance: false, lag_bytes: null, keys: 1, used_memory_bytes: 1, max_memory_bytes: 0, clients: 1, release: "Redis 8.0.0" })
    await drawn(tell("instances", { reset: true, changed: [summary(one, 1), summary(two, 2)], removed: null }))
    await endsAreVisible()
    await page.getByRole("link", { name: "All masters" }).click()
    await page.getByRole("heading", { name: "Nodes" }).waitFor()

    // The search and the focus survive a visit to a master, even if its row has moved far down.
    const others = Array.from({ length: 300 }, (_, i) => row(`payments-a-${i}`, { status: "odown" }))
    await page.getByRole("searchbox").fill("payments")
    await page.getByRole("link", { name: two }).press("Enter")
    await focused("main")
    await drawn(masters(row(one), row(two), ...others))
    await page.keyboard.press("Tab")
    await page.keyboard.press("Enter")
    await page.clock.resume()
    await focused(`.name a[title="${two}"]`)
    assert.equal(await page.getByRole("searchbox").inputValue(), "payments")
    await page.keyboard.press("Enter")
    await see("Loading…")

    // A dialog names its master, and shows the lag and an abort. A retry is a new operation.
    const confirmed = []
    let previews = 0
    const planned = { from: a(1), to: a(2), candidates: [{ address: a(2), chosen: true, detail: "", behind_bytes: 12_000_000 }] }
    await context.route("**/dashboard/orders/*", route => {
      const request = route.request().postDataJSON()
      if (request.validateOnly) return route.fulfill({ json: { changed: true, operation_id: `op${++previews}`, failover: planned } })
      confirmed.push(request.requestId)
      return confirmed.length === 2 ? route.abort() : route.fulfill({ json: { changed: true, failover: planned } })
    })
    const record = (operation_id, more) => ({ ...planned, operation_id, epoch: 3, kind: "FAILOVER_KIND_PLANNED", votes: [], steps: [], begun_at: since, ...more })
    await overview([])
    await detail(two)
    await page.getByRole("button", { name: "Switch over" }).click()
    await dialog.getByRole("heading", { name: two }).waitFor()
    await see("It is 12.0\u00a0MB behind the master. Writes are paused until it has caught up")
    await confirmButton.dblclick()
    await see("In progress")
    await detail(two, {}, [record("op1", { switched: false, outcome: "FAILOVER_OUTCOME_ABORTED", end_reason: "max-wait (5s) expired" })])
    await dialog.getByText("The switchover to 10.0.0.1:2 was aborted: max-wait (5s) expired.").waitFor()
    await dialog.getByLabel("Continue with this new preview").check()

    // A request without a response is repeated as the same operation.
    expected = /ERR_FAILED/
    await overview([])
    await confirmButton.click()
    await see("The outcome is unknown")
    await Promise.all([page.waitForResponse("**/orders/switchover"), confirmButton.click()])
    await detail(two, {}, [record("op2", { switched: true, outcome: "FAILOVER_OUTCOME_COMPLETED" })])
    await dialog.waitFor({ state: "detached" })
    assert.deepEqual(confirmed, ["op1", "op2", "op2"])
    await focused(".orders button")

    // A disconnected page shows nothing in green.
    await overview([])
    await banner("good")
    assert.ok(await greens() > 0)
    await page.evaluate(() => source.onerror())
    await see("Not connected")
    assert.equal(await greens(), 0)
  },

  /** Checks how the page renders data, with a mocked node. */
  async values() {
    await mockNode()
    await page.goto(url)
    await masters(row("a"), row("b"), row("c"))
    await overview([])
    await see("Clients are served. No problems found", { exact: true })

    // Findings appear immediately, in the node's order. A click selects a whole command.
    const command = `sentinelctl set '$(b)'\\''${"s".repeat(100)}' quorum=2`
    await overview([
      problem("failover_blocked", "b", "master b has quorum 5", { effect: "no client impact", advice: "lower the quorum", commands: [command] }),
      problem("master_silent", "c", "master c has not responded for 8 s", { settling: true }),
      problem("version_mixed", "a", "master a has two versions", { severity: "SEVERITY_WARNING" }),
    ])
    await texts("h1", "Clients are served. 2 problems need attention")
    await texts(".verdict > ul p", "master b has quorum 5 View b", "No client impact.", "Fix: lower the quorum", "master c has not responded for 8 s View c", "The cluster is resolving this automatically.")
    await states("cannot fail over", "unresponsive", "ok")
    await page.locator(".verdict pre").click()
    assert.equal(await page.evaluate(() => getSelection().toString()), command)
    await page.getByText("1 warning").click()
    await see("has two versions")
    await look("problems")
    const lonely = [problem("no_leader", "", "there is no leader")]
    await overview(lonely, "", 2000)
    await see("there is no leader")
    assert.equal(await page.getByRole("alert").count(), 0)
    await overview(lonely, "", 42_000)
    await see("Its view of the cluster is 42.0\u00a0s old. Other nodes may have failed over masters since then.")
    await look("cut-off")
    await texts(".nodes .badge", "no leader", "no leader", "no leader")
    await states("no leader", "no leader", "no leader")

    // A master that only this node considers down is not shown as healthy.
    const silent = problem("master_down", "b", "master b at 10.0.0.1:1 is down for node n1, which has no vote on it yet; it is not replaced: there is no leader")
    await overview([...lonely, silent], "")
    await states("down", "no leader", "no leader")
    await overview([silent])
    await states("down", "ok", "ok")
    await page.getByLabel("Show").selectOption("Down")
    await states("down")
    await look("down-for-one")
    await page.getByLabel("Show").selectOption("All")

    // A tab that stays hidden closes its connection, and catches up when it becomes visible.
    const closed = () => page.evaluate(() => !!source.closed)
    await overview([]) // Without a new event, the time for the screenshots would count as silence of the node.
    // On a busy machine, real time would otherwise add to the periods that the tab is hidden.
    await page.clock.pauseAt(await page.evaluate(() => Date.now() + 2000))
    await overview([])
    await hide(page, true)
    await page.clock.fastForward(3000)
    await hide(page, false)
    await overview([])
    await page.clock.fastForward(3000)
    assert.equal(await closed(), false)
    await page.clock.resume()
    await hide(page, true)
    await page.clock.fastForward(5000)
    assert.equal(await closed(), true)
    await page.clock.fastForward(3_600_000)
    assert.equal(await closed(), true)
    await texts("h1", "Status unknown: this page is not connected") // while the tab is still hidden
    await page.waitForFunction(() => document.title === "? prod – sentineld")
    await hide(page, false)
    assert.match(await page.evaluate(() => source.url), /cluster=c&after=1$/)
    await tell("masters", { cluster: "c", revision: 1, reset: false, synced: true, masters: null, removed: null }) // this event has no findings
    await page.clock.runFor(1000)
    await see("Not connected")
    await overview([silent])
    await see("1 problem needs attention")
    assert.equal(await page.getByText("Not connected").count(), 0)

    // A failover that is stuck is worse than a pause.
    await masters(row("a", { paused: ada }), row("b", { moving: "10.0.0.1:2", status: "odown" }))
    const stuck = problem("failover_stuck", "b", "master b is not replaced yet: the last attempt failed: 10.0.0.1:2: NOPERM", { commands: ["sentinelctl explain b"] })
    await overview([stuck, problem("paused", "a", "master a is paused: new kernel")])
    await states("failover stuck", "paused")
    await look("paused-and-stuck")

    // A master's page shows the same states.
    const open = async name => {
      await page.evaluate(name => { location.hash = "#/masters/" + name }, name)
      await see("Loading…")
    }
    await open("c")
    await overview([problem("master_silent", "c", "master c at 10.0.0.1:1 has not responded for 8 s; it is considered down after 30 s", { settling: true })])
    await detail("c", { instances: [instance(1, { connected: false, last_reply_age_ms: 8000, last_error: "connection refused" }, "disconnected"), instance(2, follows(1))] })
    await explain()
    await see("The master is not responding.")
    await see("Last error: connection refused")
    await see("It had no replication lag at the last check")
    await look("silent")

    await open("b")
    await overview([stuck])
    const vote = node_id => ({ node_id, cause: "CAUSE_REFUSED", since })
    await detail("b", {
      status: "MASTER_STATUS_ODOWN", failover: { to: a(2), switched: false }, instances: [instance(1, { down: true, connected: false, last_reply_age_ms: 20000 }, "sdown", ["n1", "n2"].map(vote)), instance(2, { follows: a(1) }, "link-down")],
    })
    await explain({ failover_blockers: [{ code: "in_progress", detail: "a failover to 10.0.0.1:2 is in progress (epoch 3)" }, { code: "rights", detail: "replica 10.0.0.1:2 does not let sentineld use REPLICAOF" }] })
    await see("The failover is stuck.")
    await see("Failover blockers")
    await see("sentinelctl explain b")
    await see("Seen as down by n1 (connection refused), n2 (connection refused).")
    await look("stuck")

    // The page of a master that only this node considers down.
    await open("e")
    await masters(row("a"), row("e"))
    await overview([...lonely, { ...silent, master: "e" }], "")
    await detail("e", { status: "MASTER_STATUS_SDOWN", instances: [instance(1, { down: true, connected: false, last_reply_age_ms: 20000 }, "sdown"), instance(2, { ...follows(1), link_up: false }, "link-down")] })
    await explain({ failover_blockers: [{ code: "no_leader", detail: "there is no leader" }] })
    await see("This node sees the master as down.")
    await see("Failover blockers")
    assert.equal(await page.getByText(/failed now/).count(), 0)
    await look("down-for-one-master")

    // With the fence option, writes require replicas.
    await overview([])
    await detail("e")
    await explain({ writes_need: [a(2), a(3)] })
    await see("Up and ready for failover.")
    await see("The master accepts writes only while 10.0.0.1:2 and 10.0.0.1:3 are in sync.")
    await detail("e", { instances: [instance(1), instance(2, follows(1)), instance(3, { ...follows(1), down: true, auth_rejected: true }, "auth-rejected", [{ ...vote("n1"), cause: "CAUSE_AUTH" }])] })
    await overview([problem("min_replicas_unmet", "e", "master e is missing replica 10.0.0.1:3", { effect: "clients get NOREPLICAS" })])
    await see("Up, but there is a problem.")
    await see("clients get NOREPLICAS.")
    await texts(".card .badge", "ok", "ok", "auth-rejected")
    await look("writes-refused")

    // In synchronous mode, a member that may skip writes is not shown as an ordinary member.
    await overview([])
    const sync_set = { replicas: [2, 3].map(port => ({ address: a(port), joining: false, unsuitable: port === 2 })) }
    await detail("e", { sync_set })
    await explain()
    await see("In the in-sync set, but unsuitable: it may skip writes.")
    await see("Member of the in-sync set.")
    await see("outside the promise of synchronous mode")

    // A replica's state from before the last switch is not shown as current.
    await open("a")
    const moved = {
      operation_id: "1", master: "a", epoch: 2, kind: "FAILOVER_KIND_PLANNED", from: a(2), to: a(1), reason: "ordered by ada", votes: [], candidates: [],
      steps: [{ name: "switch", instance: null, at_ms: 20.4, took_ms: 6, detail: "" }],
      outcome: "FAILOVER_OUTCOME_COMPLETED", end_reason: "", loss_description: "", loss_bytes: null, begun_at: since, switched_at: "2026-12-23T12:00:00.014Z", actor: "ada", kept_writes: "",
    }
    const read = { ...follows(2), info_age_ms: 5000, lag_bytes: -1 }
    await detail("a", { instances: [instance(1, { info_age_ms: 0 }), instance(2, { ...follows(1), info_age_ms: 0 }), instance(3, read)] }, [moved])
    await see("replica, link status not known yet")
    assert.match(await page.locator(".failover").innerText(), /14\sms from the decision to the new master/) // as in sentinelctl history
    assert.equal(await page.locator(".tree .root > ul > li").count(), 2)
    await look("switched")

    // The recorded master replicates from another instance.
    await open("d")
    await overview([problem("held", "d", "master d is held", { commands: ["sentinelctl resume d --adopt 10.0.0.1:2"] })])
    await detail("d", { hold: { ...ada, actor: "", reason: "10.0.0.1:2 reports that it is a master" }, instances: [instance(1, follows(2), "wrong-role"), instance(2, {}, "wrong-role"), instance(3, { down: true, connected: false }, "sdown", [vote("n1")])] })
    await see("sentinelctl resume d --adopt 10.0.0.1:2")
    assert.equal(await page.locator(".tree .root > .card b").innerText(), "10.0.0.1:2")
    assert.equal(await page.getByRole("button", { name: /over|Pause/ }).count(), 0)
    await see("The cluster expects this instance to be the master.")
    await see("The master on record is 10.0.0.1:1, epoch 2")
    await look("held")

    // An action that gets no response.
    await open("a")
    await detail("a")
    await context.route("**/dashboard/orders/*", route => { // only the preview gets a response
      if (route.request().postDataJSON().validateOnly) return route.fulfill({ json: { changed: true, failover: { from: a(1), to: a(2), candidates: [] }, operation_id: "2" } })
    })
    await overview([])
    await page.getByRole("button", { name: "Switch over" }).click()
    await see("10.0.0.1:2 will replace 10.0.0.1:1 as the master.")
    await page.getByRole("dialog").getByRole("button", { name: "Switch over" }).click()
    await page.getByText("The outcome is unknown: the node did not respond within 15 s.").waitFor({ timeout: 25_000 })
    await look("no-answer")
    await page.keyboard.press("Escape")

    // The session expires while the page is open.
    await tell("refused", { reason: "LOGIN_REJECTED", error: "wrong password" })
    await see("The session of ada has expired")
    assert.ok(await page.getByLabel("Password").evaluate(e => e === document.activeElement))
    await look("login-ended")
  },

  async many() {
    const devtools = await context.newCDPSession(page)
    await devtools.send("Performance.enable", { timeDomain: "threadTicks" }) // CPU time, because the machine may be busy
    const script = async () => (await devtools.send("Performance.getMetrics")).metrics.find(m => m.name === "ScriptDuration").value * 1000
    /**
     * Measures the page's script time for five runs of an event. The check runs after each
     * measurement, because Playwright's queries are scripts too.
     */
    const costs = async (what, happens, check) => {
      const each = []
      for (let i = 0; i < 5; i++) {
        const before = await script()
        const answer = await happens(i)
        await new Promise(done => setTimeout(done, 250))
        each.push(await script() - before)
        await check(answer)
      }
      console.log(`${what}: ${each.map(n => n.toFixed(1)).join(", ")} ms of script`)
      assert.ok(Math.max(...each) < 50, `${what}: want less than 50 ms`)
    }

    const began = Date.now()
    await page.goto(url)
    await see("10,000 masters", { exact: true })
    console.log(`10,000 masters are shown after ${Date.now() - began} ms`)
    await look("many")
    await costs("a scroll", i => page.evaluate(part => scrollTo(0, document.body.scrollHeight * part), [0.1, 0.5, 0.97, 0.3, 0][i]), async () => {
      assert.ok(await page.locator(".rows .row").evaluateAll(rows => rows.some(r => r.getBoundingClientRect().top > innerHeight / 2)), "rows are missing")
    })
    await costs("an update", () => lab("down"), name => page.locator(".rows .row", { hasText: name }).locator(".badge.bad").waitFor())
    await see("and 2 more are failing")
    await look("many")
    await costs("a search", i => page.getByRole("searchbox").fill("master-0777" + i), () => see("1 of 10,000 masters"))

    await page.getByRole("link", { name: "Instances" }).click()
    await see("20,000 instances", { exact: true })
    await costs("a scroll of the instances", i => page.evaluate(part => scrollTo(0, document.body.scrollHeight * part), [0.1, 0.5, 0.97, 0.3, 0][i]), async () => {
      assert.ok(await page.locator(".rows .row").count() < 100, "invisible rows are rendered")
    })
    await costs("a search of the instances", i => page.getByRole("searchbox").fill("master-0777" + i), () => see("2 of 20,000 instances"))
  },
}

try {
  await scenarios[scenario]()
  assert.deepEqual(errors, [], "errors in the console")
} catch (e) {
  console.error(e)
  console.error("The page says:\n" + ((await page.locator("body").innerText().catch(String)).slice(0, 2000)))
  if (pictures) await page.screenshot({ path: `${pictures}/failed.png` }).catch(() => {})
  process.exitCode = 1
} finally {
  await browser.close()
}
