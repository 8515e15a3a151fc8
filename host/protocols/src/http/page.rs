//! Pagination.

use super::call::HttpRequest;
use super::error::ApiError;
use super::router::ApiVersion;

/// One page of a list; numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRequest {
    /// The page number.
    pub number: usize,
    /// Number of items per page.
    pub size: usize,
}

impl PageRequest {
    /// Returns the items of this page.
    pub fn slice<T>(self, items: &[T]) -> &[T] {
        let start = self.number.saturating_sub(1).saturating_mul(self.size).min(items.len());
        let end = start.saturating_add(self.size).min(items.len());
        &items[start..end]
    }

    /// Returns the number of pages needed for `total` items.
    pub fn page_count(self, total: usize) -> usize {
        total.div_ceil(self.size.max(1))
    }
}

/// Parses `pageNo` and `pageSize`, with defaults. v3 rejects values below 1 (N140); older versions clamp
/// them.
///
/// # Errors
/// Fails if a value is not a number, or is below 1 on v3.
pub fn page(request: &HttpRequest<'_>, number: usize, size: usize) -> Result<PageRequest, ApiError> {
    let read = |name: &'static str, default: usize| -> Result<usize, ApiError> {
        let value: i64 = request.params.number(name)?.unwrap_or_else(|| i64::try_from(default).unwrap_or(1));
        if value < 1 && request.version == ApiVersion::V3 {
            return Err(ApiError::illegal(format!(
                "Required parameter '{name}' should be positive integer, current is {value}"
            )));
        }
        Ok(usize::try_from(value.max(1)).unwrap_or(1))
    };
    Ok(PageRequest { number: read("pageNo", number)?, size: read("pageSize", size)? })
}

/// Parses the required `pageNo` and `pageSize`.
///
/// # Errors
/// Fails if either is missing or not a number.
pub fn required_page(request: &HttpRequest<'_>) -> Result<PageRequest, ApiError> {
    request.params.required("pageNo")?;
    request.params.required("pageSize")?;
    page(request, 1, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n138_a_page_beyond_the_end_is_empty() {
        let items = [1, 2, 3];
        assert_eq!(PageRequest { number: 2, size: 2 }.slice(&items), [3]);
        assert!(PageRequest { number: 3, size: 2 }.slice(&items).is_empty());
        assert!(PageRequest { number: usize::MAX, size: usize::MAX }.slice(&items).is_empty());
        assert_eq!(
            (
                PageRequest { number: 1, size: 2 }.page_count(3),
                PageRequest { number: 1, size: 2 }.page_count(0)
            ),
            (2, 0)
        );
    }
}
