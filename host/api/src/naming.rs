//! Routes.

routes! {}
