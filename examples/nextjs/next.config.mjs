// A Next.js application whose processes share the results of 'use cache'. In a copy of this folder:
//
//   npm install next react react-dom ioredis
//   npx next build && npx next start
//   curl localhost:3000/price            # the same price, until:
//   curl -X POST localhost:3000/price
export default {
  cacheComponents: true,
  cacheHandlers: { default: `${import.meta.dirname}/cache-handler.mjs` },
}
