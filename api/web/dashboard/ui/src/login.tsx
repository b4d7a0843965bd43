import { useLayoutEffect, useRef, useState } from "preact/hooks"
import { live, send } from "./live"
import type { Refusal } from "./types"

/**
 * Asks for a user and a password. why is the refusal that requires the login. leave is set if the
 * page can be read without a login.
 */
export function Login({ why, done, leave }: { why: Refusal | null; done: () => void; leave?: () => void }) {
  const [error, setError] = useState("")
  const password = useRef<HTMLInputElement>(null)
  // The user is filled in. A deferred effect could take the focus away from a field that is already being edited.
  useLayoutEffect(() => password.current!.focus(), [])
  const before = why && live.overview?.who.user
  const submit = async (e: SubmitEvent) => {
    e.preventDefault()
    const form = new FormData(e.target as HTMLFormElement)
    const answer = await send("login", { user: form.get("user"), password: form.get("password") })
    if ("refused" in answer) setError(answer.refused.error)
    else done()
  }
  return <form class="login" onSubmit={submit}>
    <h1>Log in</h1>
    {before && <p role="alert"><b>The session of {before} has expired.</b> A session expires after 12 hours, when the password changes, or when the node restarts.</p>}
    <p>{why?.reason === "NOT_PERMITTED" ? why.error + "." : "Use your sentineld credentials, not those of the monitored Redis servers."}</p>
    <label>User <input name="user" autocomplete="username" required defaultValue={before || "default"} /></label>
    <label>Password <input ref={password} name="password" type="password" autocomplete="current-password" required /></label>
    {error && <p class="error" role="alert">Login failed: {error}.</p>}
    <p><button class="primary">Log in</button> {leave && <button type="button" onClick={leave}>Cancel</button>}</p>
  </form>
}
