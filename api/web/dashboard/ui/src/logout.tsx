// Logging out. Only the node can end a session, because scripts have no access to its cookie.
import { connect, disconnect, live, send } from "./live"

const retryInterval = 1000

/** The key in localStorage that marks an unconfirmed logout, so that a reload does not resume the session. */
const key = "sentineld-logout"

/** Returns whether a logout is unconfirmed, or undefined if the browser blocks localStorage. */
function isPending(): boolean | undefined {
  try { return localStorage.getItem(key) !== null } catch { return undefined }
}

/** Records whether a logout is unconfirmed, and returns false if the browser refuses. */
function setPending(pending: boolean): boolean {
  try {
    if (pending) localStorage.setItem(key, "1")
    else localStorage.removeItem(key)
    return true
  } catch { return false }
}

/** Hides the cluster's data, and repeats the logout until the node confirms it. */
export async function logout() {
  if (live.logout) return
  const stored = setPending(true)
  disconnect({ error: "" })
  // If another tab has finished the logout, one more attempt could end a newer session.
  while (!stored || isPending()) {
    const answer = await send("logout", {})
    if ("ok" in answer) break
    disconnect({ error: answer.refused.error })
    await new Promise(resolve => setTimeout(resolve, retryInterval))
  }
  setPending(false)
  live.logout = null
  connect()
}

/** Continues a logout that an earlier page has started, and joins any that another tab starts. */
export function resumeLogout() {
  const resume = () => { if (isPending()) void logout() }
  addEventListener("storage", resume)
  resume()
}

/** Replaces the page until the node has confirmed the logout. */
export function LogoutPage({ error }: { error: string }) {
  return <div class="login">
    <h1>Log out</h1>
    {error ? <>
      <p class="error" role="alert">Logout failed: {error}.</p>
      <p>Your session is still valid. Keep this page open, and it will log you out as soon as the node is reachable.</p>
    </> : <p class="dim" role="status">Logging out…</p>}
  </div>
}
