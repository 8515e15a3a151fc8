import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHINESE_SYNTAX_ERRORS } from '../src/api/syntaxText';
import { expect, screenshot, test, unique } from './support/fixtures';
import { ROOT } from './support/processes';

const PARSERS = ['yaml/mod.rs', 'yaml/scanner.rs', 'json.rs', 'properties.rs', 'pitfalls.rs'];

test('exactly the messages of the parsers have a translation', () => {
  const messages = PARSERS.flatMap((file) => {
    const [source = ''] = readFileSync(join(ROOT, 'host/spring/src', file), 'utf8').split('#[cfg(test)]');
    const code = source.replaceAll(/^\s*(\/\/|#!?\[).*|'\\?"'/gm, '');
    const strings = code.match(/"(?:[^"\\\n]|\\.)*"/g) ?? [];
    return strings.filter((literal) => /[a-z]{2} [a-z']/.test(literal)).map((literal): string => JSON.parse(literal));
  });
  expect(new Set(messages)).toEqual(new Set(Object.keys(CHINESE_SYNTAX_ERRORS)));
});

test.describe('on a Chinese page', () => {
  test.use({ locale: 'zh-CN' });

  test('a YAML error is Chinese', async ({ page, api }) => {
    const dataId = `${unique('syntax')}.yaml`;
    await api('POST', '/v3/admin/cs/config', { groupName: 'DEFAULT_GROUP', dataId, type: 'yaml', content: 'a: 1' });
    await page.goto(`#/configs/detail?ns=public&group=DEFAULT_GROUP&name=${dataId}`);
    const editor = page.getByRole('textbox', { name: '内容', exact: true });
    await editor.press('Control+a');
    await page.keyboard.insertText('a: 1\na: 2\n');
    await expect(editor).toContainText(/第 2 行.*键重复/);
    await screenshot(page, 'syntax-error-zh');
  });
});
