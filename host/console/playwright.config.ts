import { defineConfig } from '@playwright/test';

export default defineConfig({
  testDir: 'e2e',
  globalSetup: './e2e/support/demo.ts',
  reporter: 'list',
  workers: 2,
  forbidOnly: true,
  timeout: 120_000,
  expect: { timeout: 30_000 },
  use: {
    launchOptions: { executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium-headless-shell' },
    viewport: { width: 1440, height: 900 },
    locale: 'en-GB',
    // Otherwise, axe can measure a button's contrast during a transition.
    reducedMotion: 'reduce',
    actionTimeout: 30_000,
    screenshot: 'only-on-failure',
  },
  // All tests share one demo cluster: first those that look at it, then those that add to it, then those that break it.
  projects: [
    { name: 'views', testMatch: 'views.spec.ts', fullyParallel: true },
    { name: 'actions', testIgnore: ['views.spec.ts', 'outage.spec.ts'], dependencies: ['views'] },
    { name: 'outage', testMatch: 'outage.spec.ts', dependencies: ['actions'] },
  ],
});
