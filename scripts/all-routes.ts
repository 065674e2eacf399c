/** All HTTP routes, for documentation and tests. Their handlers must not be called. */
import type { CommandContext } from '../src/commands/command-context.ts'
import { commandRoutes } from '../src/protocols/http/commands/command-routes.ts'
import { routeTable } from '../src/protocols/http/index.ts'
import type { RoutePath } from '../src/protocols/http/routes/route-table.ts'

export const ALL_ROUTES: readonly RoutePath[] = routeTable(commandRoutes({} as CommandContext))
