/**
 * Collects the licences of bundled npm packages, and the `package.json` of each, from which
 * scanners such as Trivy and Syft list the packages of an image. The folder `licenses` beside this
 * file has the texts that packages do not ship.
 */
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'

const PACKAGE = /^(?:.*\/)?node_modules\/((?:@[^/]+\/)?[^/]+)/
const LICENSE = /^(?:(?:un)?licen[cs]e|copying)/i
const NOTICE = /^notice/i

/**
 * `files` are the bundled files, as paths from `root`. Each package gets the same path in `target`,
 * so two versions of it stay apart. Throws if a package has no licence text.
 */
export function copyLicenses(root: string, files: readonly string[], target: string): void {
  for (const folder of new Set(files.map(dirname))) {
    const [home, name] = PACKAGE.exec(folder) ?? []
    if (home === undefined || name === undefined) continue
    cpSync(join(root, home, 'package.json'), join(target, home, 'package.json'))
    // A subfolder can have code of other authors, with their licence.
    for (let at = folder; at.startsWith(home); at = dirname(at)) {
      for (const file of readdirSync(join(root, at)))
        if (LICENSE.test(file) || NOTICE.test(file)) cpSync(join(root, at, file), join(target, at, file))
    }
    const supplement = join(import.meta.dirname, 'licenses', name)
    if (existsSync(supplement)) cpSync(supplement, join(target, home), { recursive: true })
    if (!readdirSync(join(target, home)).some((file) => LICENSE.test(file)))
      throw new Error(`${name} has no licence file: add its text as scripts/licenses/${name}/LICENSE`)
  }
}
