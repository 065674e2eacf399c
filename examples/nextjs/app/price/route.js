import { cacheTag, revalidateTag } from 'next/cache'
import { connection } from 'next/server'

async function price() {
  'use cache'
  cacheTag('prices')
  return Math.random()
}

export async function GET() {
  // Answers each request, instead of once during the build.
  await connection()
  return Response.json(await price())
}

export async function POST() {
  revalidateTag('prices', { expire: 0 })
  return new Response(null, { status: 204 })
}
