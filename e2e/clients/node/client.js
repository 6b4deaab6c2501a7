// What the Node.js programs do with a connection. ../README.md describes their arguments and their output.
import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

/**
 * @typedef {object} Session A connection of one driver.
 * @property {(sql: string) => Promise<unknown[]>} query Runs a statement, and returns the first row.
 * @property {() => Promise<() => Promise<unknown>>} [listen] Runs `LISTEN wake`, and returns a function that waits for a notification.
 * @property {() => Promise<void>} close
 * @typedef {(uri: string) => Promise<Session>} Connect
 */

const [folder, ...kinds] = process.argv.slice(2)
const uri = readFileSync(`${folder}/node-uri`, 'utf8')

/** @type {(kind: string, outcome: string, detail: unknown) => void} */
const report = (kind, outcome, detail) =>
  console.log(kind, (Date.now() / 1000).toFixed(3), outcome, String(detail).replace(/\s+/g, ' '))

/** @type {(kind: string, session: Session) => Promise<() => Promise<unknown>>} */
const preparePause = async (kind, session) => {
  if (kind === 'idle') return () => setTimeout(2000)
  if (kind === 'busy') return () => session.query('select pg_sleep(3600)::text')
  if (kind === 'listening' && session.listen) return session.listen()
  throw new Error(`this driver has no client of the kind ${kind}`)
}

/** @type {(kind: string, connect: Connect) => Promise<never>} */
const keepWriting = async (kind, connect) => {
  for (;;) {
    let hasWritten = false
    let session
    try {
      session = await connect(uri)
      const pause = await preparePause(kind, session)
      for (;;) {
        report(kind, 'wrote', (await session.query('select write()'))[0])
        hasWritten = true
        await pause()
      }
    } catch (error) {
      report(kind, 'failed', error)
    }
    await session?.close()
    if (!hasWritten) await setTimeout(100)
  }
}

/** @type {(library: string, connect: Connect) => Promise<void>} */
export const run = async (library, connect) => {
  if (kinds.length > 0) {
    await Promise.all(kinds.map((kind) => keepWriting(kind, connect)))
  } else {
    console.log(JSON.parse(readFileSync(new URL(`node_modules/${library}/package.json`, import.meta.url), 'utf8')).version)
    const session = await connect(uri)
    console.log((await session.query('select current_user, current_database()')).join('\n'))
    await session.close()
  }
}
