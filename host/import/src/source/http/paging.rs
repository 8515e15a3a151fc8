//! Reads a listing page by page while it may change.
//!
//! Nacos pages by offset, so a deletion between two pages hides an unrelated item. A listing of several pages
//! is therefore repeated with other page boundaries until it shows nothing new. The result may include items
//! that have just been deleted.

use crate::source::error::Error;
use std::collections::BTreeMap;

const MAX_PASSES: usize = 4;
/// Stops a server that never runs out of pages.
const MAX_ITEMS: usize = 10_000_000;

pub(super) struct Page<K, V> {
    /// The number of items on all pages.
    pub(super) total: usize,
    pub(super) items: Vec<(K, V)>,
}

/// Collects all items. `fetch` takes a page number from 1, and a page size.
pub(super) async fn collect<K: Ord, V, F: Future<Output = Result<Page<K, V>, Error>>>(
    path: &str,
    page_size: usize,
    fetch: impl Fn(usize, usize) -> F,
) -> Result<BTreeMap<K, V>, Error> {
    let mut items = BTreeMap::new();
    let mut was_complete = false;
    for pass in 0..MAX_PASSES {
        let known = items.len();
        let mut received = 0;
        let mut number = 0;
        let mut is_exhausted = false;
        let total = loop {
            number += 1;
            let page = fetch(number, page_size - pass * (page_size / 13)).await?;
            is_exhausted |= page.items.is_empty();
            received += page.items.len();
            items.extend(page.items);
            if received >= page.total || is_exhausted || page.total > MAX_ITEMS {
                break page.total;
            }
        };
        was_complete |= received >= total;
        if received >= total && (number == 1 || items.len() == known) {
            return Ok(items);
        }
    }
    if was_complete {
        return Ok(items);
    }
    Err(Error::Request {
        request: format!("GET {path}"),
        reason: "its pages lack some of the items that it counts".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::future::ready;

    fn page(items: &[u32], total: usize, number: usize, size: usize) -> Result<Page<u32, ()>, Error> {
        Ok(Page {
            total,
            items: items.iter().skip((number - 1) * size).take(size).map(|item| (*item, ())).collect(),
        })
    }

    #[tokio::test]
    async fn changes_between_pages_hide_no_other_item() {
        let stored = RefCell::new((0..250).collect::<Vec<u32>>());
        let listing = collect("/list", 100, |number, size| {
            let mut stored = stored.borrow_mut();
            let result = page(&stored, stored.len(), number, size);
            // The total never changes.
            let next = stored[249] + 1;
            stored.remove(0);
            stored.push(next);
            ready(result)
        });
        let items = listing.await.unwrap();
        assert!((20..250).all(|item| items.contains_key(&item)));
    }

    #[tokio::test]
    async fn an_incomplete_listing_is_an_error() {
        let listing = collect("/list", 100, |number, size| ready(page(&[1, 2], 3, number, size)));
        assert!(listing.await.unwrap_err().to_string().contains("lack some of the items"));
    }
}
