// node-postgres with `node-uri`.
import { on } from 'node:events'
import pg from 'pg'
import { run } from './client.js'

await run('pg', async (connectionString) => {
  const client = new pg.Client({ connectionString })
  // Without a handler, the loss of an idle connection would end the process. The next statement fails instead.
  client.on('error', (error) => console.error(error.message))
  await client.connect()
  return {
    query: async (text) => (await client.query({ text, rowMode: 'array' })).rows[0],
    listen: async () => {
      const notifications = on(client, 'notification')
      await client.query('listen wake')
      return () => notifications.next()
    },
    close: () => client.end(),
  }
})
