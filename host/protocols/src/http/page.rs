//! Pagination.

use super::call::Asked;
use super::error::ApiError;
use super::router::Version;

/// One page of a list; numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Page {
    /// The page number.
    pub number: usize,
    /// Number of items per page.
    pub size: usize,
}

impl Page {
    /// Returns the items of this page.
    pub fn of<T>(self, items: &[T]) -> &[T] {
        let start = self.number.saturating_sub(1).saturating_mul(self.size).min(items.len());
        let end = start.saturating_add(self.size).min(items.len());
        &items[start..end]
    }

    /// Returns the number of pages needed for `total` items.
    pub fn pages(self, total: usize) -> usize {
        total.div_ceil(self.size.max(1))
    }
}

/// Parses `pageNo` and `pageSize`, with defaults. v3 rejects values below 1 (N140); older versions clamp
/// them.
///
/// # Errors
/// Fails if a value is not a number, or is below 1 on v3.
pub fn page(asked: &Asked<'_>, number: usize, size: usize) -> Result<Page, ApiError> {
    let read = |name: &'static str, default: usize| -> Result<usize, ApiError> {
        let given: i64 = asked.params.number(name)?.unwrap_or_else(|| i64::try_from(default).unwrap_or(1));
        if given < 1 && asked.version == Version::V3 {
            return Err(ApiError::illegal(format!(
                "Required parameter '{name}' should be positive integer, current is {given}"
            )));
        }
        Ok(usize::try_from(given.max(1)).unwrap_or(1))
    };
    Ok(Page { number: read("pageNo", number)?, size: read("pageSize", size)? })
}

/// Parses the required `pageNo` and `pageSize`.
///
/// # Errors
/// Fails if either is missing or not a number.
pub fn required_page(asked: &Asked<'_>) -> Result<Page, ApiError> {
    asked.params.required("pageNo")?;
    asked.params.required("pageSize")?;
    page(asked, 1, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n138_a_page_beyond_the_end_is_empty() {
        let items = [1, 2, 3];
        assert_eq!(Page { number: 2, size: 2 }.of(&items), [3]);
        assert!(Page { number: 3, size: 2 }.of(&items).is_empty());
        assert!(Page { number: usize::MAX, size: usize::MAX }.of(&items).is_empty());
        assert_eq!((Page { number: 1, size: 2 }.pages(3), Page { number: 1, size: 2 }.pages(0)), (2, 0));
    }
}
