import { defineConfig } from '@playwright/test';
import config from './playwright.config';

export default defineConfig({ testDir: 'e2e', testMatch: '*.bench.ts', reporter: 'list', timeout: 0, use: config.use });
