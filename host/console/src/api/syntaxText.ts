// Translations of the parsers' messages. They have no codes and never quote the content, so the message is the key.
// `e2e/syntax-text.spec.ts` compares the keys with the parsers' sources.

const YAML = {
  'YAML does not allow this control character': 'YAML 不允许此控制字符',
  'unexpected text; check the indentation, and the quotes of the value before it':
    '此处不应有文本；请检查缩进，以及前一个值的引号',
  "unexpected ':'; quote a value that contains ': ', or check the indentation":
    "此处不应有 ':'；包含 ': ' 的值需要加引号，或请检查缩进",
  'a list entry among keys; check the indentation': '键之间出现了列表项；请检查缩进',
  "expected a key, followed by ':' and a space": "此处应为键，后跟 ':' 和一个空格",
  "'<<' needs a mapping, such as *name": "'<<' 的值必须是映射，例如 *name",
  'duplicate key': '键重复',
  "quote a value that starts with '@'; only Maven replaces @name@":
    "以 '@' 开头的值需要加引号；只有 Maven 会替换 @name@",
  'expected a value; quote one that starts with this character': '此处应为值；以此字符开头的值需要加引号',
  "no anchor has this name; quote a value that starts with '*'": "没有此名称的锚点；以 '*' 开头的值需要加引号",
  'the bracket is not closed': '括号未闭合',
  "expected ',' or the closing bracket; in brackets, quote values with any of ,?[]{}":
    "此处应为 ',' 或右括号；括号内含有 ,?[]{} 的值需要加引号",
  'a value can have only one anchor and one tag': '一个值只能有一个锚点和一个标签',
  "not the name of an anchor; quote a value that starts with '*' or '&'":
    "不是有效的锚点名称；以 '*' 或 '&' 开头的值需要加引号",
  "Spring does not know this tag; quote a value that starts with '!'": "Spring 不识别此标签；以 '!' 开头的值需要加引号",
  'Spring does not read more than 50 levels of nesting': 'Spring 最多读取 50 层嵌套',
  'Spring does not accept a tab here; use spaces': 'Spring 不接受此处的制表符；请使用空格',
  'the quote is not closed': '引号未闭合',
  'unknown escape; write \\\\ for a backslash, or use single quotes': '未知的转义；反斜杠请写成 \\\\，或使用单引号',
  'incomplete escape; write \\\\ for a backslash, or use single quotes': '转义不完整；反斜杠请写成 \\\\，或使用单引号',
  "the text after '|' or '>' starts on the next line; quote a value that starts with them":
    "'|' 或 '>' 之后的文本应从下一行开始；以它们开头的值需要加引号",
};

const JSON_AND_PROPERTIES = {
  'trailing characters': '末尾有多余的字符',
  'the content ends too early': '内容不完整',
  'a placeholder needs quotes, because clients parse before they resolve it':
    '占位符需要加引号，因为客户端先解析内容，再替换占位符',
  'the comment is not closed': '注释未闭合',
  'Jackson does not read more than 1,000 levels of nesting': 'Jackson 最多读取 1000 层嵌套',
  'trailing comma before this bracket': '此括号前有多余的逗号',
  "expected ',' or the closing bracket": "此处应为 ',' 或右括号",
  'expected a key in double quotes': '此处应为带双引号的键',
  "expected ':'": "此处应为 ':'",
  'invalid escape; write \\\\ for a backslash': '无效的转义；反斜杠请写成 \\\\',
  'the quote is not closed on its line': '引号未在本行闭合',
  'a control character in a string needs an escape': '字符串中的控制字符需要转义',
  'expected value': '此处应为值',
  '\\u needs four hexadecimal digits; write \\\\ for a backslash': '\\u 后需要四位十六进制数字；反斜杠请写成 \\\\',
  'Java takes the byte order mark for a part of the first key; save as UTF-8 without one':
    'Java 会把 BOM 当作第一个键的一部分；请保存为不带 BOM 的 UTF-8',
};

const WARNINGS = {
  'a no-break or full-width space is part of the key or value; use an ordinary space':
    '不换行空格或全角空格会成为键或值的一部分；请使用普通空格',
  "this is one text and no key, because its colon is full-width; write ': '":
    "冒号是全角的，因此这里是一段文本而不是键；请写成 ': '",
  "this is one text and no key; write a space after ':', or quote it":
    "这里是一段文本而不是键；请在 ':' 后加一个空格，或加上引号",
  'a leading zero makes this an octal number; quote it to keep its digits':
    '以 0 开头会被当作八进制数；请加上引号以保留原样',
  'a colon makes this a number in base 60; quote it to keep the text': '含冒号会被当作六十进制数；请加上引号以保留原样',
  'this key is read as true or false; quote it': '这个键会被读作 true 或 false；请加上引号',
  "'&' starts an anchor, so the value is empty; quote it": "'&' 表示锚点，因此值为空；请加上引号",
  'this is a marker of a merge conflict, and the last of both versions applies':
    '这是合并冲突标记，两个版本中靠后的会生效',
  'the value does not continue, because a space follows the backslash': '反斜杠后有空格，因此值不会延续到下一行',
  'a backslash in a path starts an escape; write \\\\ or /': '路径中的反斜杠会被当作转义；请写成 \\\\ 或 /',
};

export const CHINESE_SYNTAX_ERRORS: Record<string, string> = { ...YAML, ...JSON_AND_PROPERTIES, ...WARNINGS };
