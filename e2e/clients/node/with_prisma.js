// What Prisma 7 reaches PostgreSQL by, with `node-uri`.
import { PrismaPg } from '@prisma/adapter-pg'
import { run } from './client.js'

await run('@prisma/adapter-pg', async (connectionString) => {
  const adapter = await new PrismaPg({ connectionString }).connect()
  return {
    query: async (sql) => (await adapter.queryRaw({ sql, args: [], argTypes: [] })).rows[0],
    close: () => adapter.dispose(),
  }
})
