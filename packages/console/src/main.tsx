/**
 * The web console. All views are in one page, and the URL fragment selects the view. The page polls
 * the member that served it once a second, unless its tab is hidden.
 */
import { type JSX, render } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { clock } from '../../../src/lib/format.ts'
import { durationOf } from '../../../src/lib/words.ts'
import type { Overview } from '../../../src/observability/overview/overview-types.ts'
import { type Address, addressOf, VIEWS, type View, viewLink } from './address.ts'
import { type ApiError, getJson, getJsonWithLogin } from './api.ts'
import { mayDiscardDraft } from './draft-guard.ts'
import { ExplainView } from './explain.tsx'
import { Help, useShortcuts } from './help.tsx'
import { History } from './history.ts'
import { KeysView } from './keys.tsx'
import { OverviewView } from './overview.tsx'
import { Icon, MemberNumbers } from './parts.tsx'
import { usePolling } from './polling.ts'
import { nextTheme, useTheme } from './theme.ts'
import { TopView } from './top.tsx'

const INTERVAL_MS = 1000
/**
 * If the request for the overview takes longer than this, the page stops showing the cluster's
 * health. The member that answers the request waits up to 2 s for the other members, so this
 * timeout must be longer than that.
 */
const TIMEOUT_MS = 4000

function Console(): JSX.Element {
  const history = useRef(new History()).current
  const isConnected = useRef(false)
  const load = async (): Promise<Overview> => {
    const path = `/console/overview?after=${history.knownStep}`
    // The first request may need a login. So may one after a failure: the password can change.
    const loading = isConnected.current ? getJson<Overview>(path, TIMEOUT_MS) : getJsonWithLogin<Overview>(path)
    isConnected.current = false
    const loaded = await loading
    isConnected.current = true
    history.add(loaded)
    return loaded
  }
  const { value: overview, error, heardMs } = usePolling(load, INTERVAL_MS)
  const numbers = new MemberNumbers(overview?.members.map(({ name }) => name) ?? [])
  const [address, setAddress] = useState(() => addressOf(location.hash))
  const { view, database, argument } = address
  const [byMember, setByMember] = useState(false)
  const [theme, setTheme] = useTheme()
  const help = useRef<HTMLDialogElement>(null)
  useEffect(() => {
    const changed = ({ oldURL }: HashChangeEvent): void => {
      const [last, next] = [addressOf(new URL(oldURL).hash), addressOf(location.hash)]
      const isLeaving = last.view !== next.view || last.database !== next.database || last.selected !== next.selected
      if (isLeaving && !mayDiscardDraft()) window.history.replaceState(null, '', oldURL)
      setAddress(addressOf(location.hash))
    }
    addEventListener('hashchange', changed)
    return () => removeEventListener('hashchange', changed)
  }, [])
  /** Changes the address within this view, without a new entry in the browser's history. */
  const amend = (change: Partial<Address>): void => {
    const current = addressOf(location.hash)
    // A response can arrive after the user has left the view.
    if (current.view !== view || current.database !== database) return
    const next = { ...current, ...change }
    setAddress(next)
    window.history.replaceState(null, '', viewLink(view, database, next.argument, next))
  }
  const show = (next: View): void => location.assign(viewLink(next, database))
  useShortcuts({
    '/': (event) => {
      event.preventDefault()
      const focus = (): void => document.querySelector<HTMLElement>('main input')?.focus()
      if (view === 'keys' || view === 'explain') return focus()
      addEventListener('hashchange', () => requestAnimationFrame(focus), { once: true })
      show('keys')
    },
    1: () => show('overview'),
    2: () => show('keys'),
    3: () => show('top'),
    4: () => show('explain'),
    m: () => setByMember((value) => !value),
    t: () => setTheme(nextTheme(theme)),
    '?': () => help.current?.showModal(),
  })
  return (
    <>
      <button type="button" class="skip" onClick={() => document.querySelector('main')?.focus()}>
        Skip to content
      </button>
      <header class="top">
        <div class="brand">jackdaw</div>
        <nav class="tabs" aria-label="Views">
          {Object.entries(VIEWS).map(([name, title]) => (
            <a key={name} href={viewLink(name, database)} aria-current={name === view ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <div class="end">
          {overview !== null &&
            (error === null ? (
              <span class="dim">
                {view === 'keys' ? 'Connected' : 'Live'}, {clock(overview.nowMs)} UTC
              </span>
            ) : (
              <span class="bad">Not live</span>
            ))}
          <span class="sr" role="status">
            {error === null
              ? `${overview?.verdict.title ?? ''} ${overview?.verdict.update.title ?? ''}`
              : error.message}
          </span>
          <a class="btn plain hint" href="docs">
            HTTP API
          </a>
          <button type="button" class="btn plain" onClick={() => setTheme(nextTheme(theme))}>
            Theme: {theme}
          </button>
          <button
            type="button"
            class="btn plain hint"
            aria-label="Keyboard shortcuts"
            onClick={() => help.current?.showModal()}
          >
            <kbd>?</kbd>
          </button>
        </div>
      </header>
      <main id="main" tabIndex={-1}>
        {/* The other views have separate permissions. */}
        {error !== null && (view === 'overview' || error.status !== 403) && (
          <Problem error={error} overview={overview} heardMs={heardMs} />
        )}
        {overview === null && error === null ? (
          <p class="dim">Loading.</p>
        ) : view === 'keys' ? (
          <KeysView key={database} address={address} amend={amend} numbers={numbers} />
        ) : view === 'top' ? (
          <TopView numbers={numbers} />
        ) : view === 'explain' ? (
          <ExplainView database={database} name={argument} numbers={numbers} history={history} />
        ) : (
          overview !== null && (
            <OverviewView
              overview={overview}
              history={history}
              isStale={error !== null}
              byMember={byMember}
              setByMember={setByMember}
            />
          )
        )}
      </main>
      <Help dialog={help} />
    </>
  )
}

interface ProblemProps {
  readonly error: ApiError
  readonly overview: Overview | null
  readonly heardMs: number
}

/** Tells the user why the overview cannot be loaded, and what to do. */
function Problem({ error, overview, heardMs }: ProblemProps): JSX.Element {
  const { isRefused } = error
  return (
    <section class="verdict failed" aria-label="Problem">
      <Icon name="bad" />
      <h1>
        {error.status === 403
          ? 'You do not have permission to see the overview.'
          : isRefused
            ? 'This page requires a login.'
            : error.message}
      </h1>
      <p>
        {isRefused
          ? `${error.message}. ${error.status === 403 ? 'Keys, Top and Explain have separate permissions.' : 'Reload the page to log in.'}`
          : overview === null
            ? 'Retrying every second.'
            : `The figures below are ${durationOf(Date.now() - heardMs)} old, from ${clock(overview.nowMs)} UTC. Retrying every second.`}
      </p>
      <div class="roll">
        <span class="dim">Rolling update</span>
        <b>Unknown</b>
        <span class="dim">no current figures</span>
      </div>
    </section>
  )
}

render(<Console />, document.getElementById('console') as HTMLElement)
