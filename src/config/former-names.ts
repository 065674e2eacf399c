/**
 * Former names: `gossipKeys`, `gossipKeysFile` and `gossipVerify` are now `memberKeys`,
 * `memberKeysFile` and `memberVerify`. The next release removes this file.
 *
 * With a former name, only gossip is verified, as before. Members of the previous release could not
 * open streams otherwise.
 */
type Environment = Readonly<Record<string, string | undefined>>

const FLAG = /^--gossip-(keys|keys-file|verify)(?==|$)/
export const FORMER_VARIABLE = /^JACKDAW_GOSSIP_(KEYS|KEYS_FILE|VERIFY)$/

export interface Renamed {
  readonly argv: readonly string[]
  readonly env: Environment
  readonly hasFormerName: boolean
}

export function withCurrentNames(argv: readonly string[], env: Environment): Renamed {
  const variables = Object.entries(env).map(([name, value]) => [
    name.replace(FORMER_VARIABLE, 'JACKDAW_MEMBER_$1'),
    value,
  ])
  return {
    argv: argv.map((argument) => argument.replace(FLAG, '--member-$1')),
    env: Object.fromEntries(variables),
    hasFormerName:
      argv.some((argument) => FLAG.test(argument)) || Object.keys(env).some((name) => FORMER_VARIABLE.test(name)),
  }
}
