/**
 * The light or dark theme. It follows the operating system, unless the user has chosen a theme in
 * this browser.
 */
import { useLayoutEffect, useState } from 'preact/hooks'

const THEMES = ['auto', 'light', 'dark'] as const
export type Theme = (typeof THEMES)[number]

const STORED = 'jackdaw-theme'

export function nextTheme(theme: Theme): Theme {
  return THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length] as Theme
}

export function useTheme(): [Theme, (theme: Theme) => void] {
  const [theme, setTheme] = useState<Theme>(
    () => THEMES.find((known) => known === localStorage.getItem(STORED)) ?? 'auto',
  )
  useLayoutEffect(() => {
    document.documentElement.dataset['theme'] = theme
    localStorage.setItem(STORED, theme)
    dispatchEvent(new Event('themechange'))
  }, [theme])
  return [theme, setTheme]
}
