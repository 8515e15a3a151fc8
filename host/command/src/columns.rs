//! Aligned columns for the terminal.

use unicode_width::UnicodeWidthStr;

/// Formats rows as aligned columns. A Chinese character takes two cells of a terminal.
pub fn table(rows: &[Vec<String>]) -> String {
    let escaped =
        |row: &Vec<String>| row.iter().map(|cell| muster_base::escape::line(cell).into_owned()).collect();
    let rows: Vec<Vec<String>> = rows.iter().map(escaped).collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.width()).max();
    let widths: Vec<usize> = (0..columns).map(|column| width(column).unwrap_or(0)).collect();
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell}{}", " ".repeat(width - cell.width())));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Formats rows below the names of their columns.
pub fn with_header(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let header = header.iter().map(|name| name.to_uppercase()).collect();
    table(&std::iter::once(header).chain(rows).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_by_display_width() {
        let rows = ["\u{751f}\u{4ea7}", "prod", "e\u{301}"].map(|name| vec![name.to_owned(), "x".to_owned()]);
        assert_eq!(table(&rows), "\u{751f}\u{4ea7}  x\nprod  x\ne\u{301}     x");
    }
}
