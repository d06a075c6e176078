//! Implements the traits of gRPC services without `#[async_trait]`.

/// Implements the trait of a gRPC service. Each listed call runs the type's own `async fn` of the same name.
///
/// The methods that `#[async_trait]` writes have bounds on lifetimes. Under such bounds the compiler cannot use its
/// cache to prove that a future is `Send`, which costs seconds for each service that refers to much of the node. This
/// macro boxes each future in a function without bounds.
#[macro_export]
macro_rules! service {
    (
        impl $service:path => $type:ty {
            $(type $stream:ident = $stream_type:ty;)*
            $(fn $call:ident($request:ty) -> $response:ty;)*
        }
    ) => {
        impl $service for $type {
            $(type $stream = $stream_type;)*
            $(
                fn $call<'service, 'call>(
                    &'service self,
                    request: ::tonic::Request<$request>,
                ) -> $crate::service::Answer<'call, $response>
                where
                    'service: 'call,
                    Self: 'call,
                {
                    fn boxed(
                        service: &$type,
                        request: ::tonic::Request<$request>,
                    ) -> $crate::service::Answer<'_, $response> {
                        Box::pin(service.$call(request))
                    }
                    boxed(self, request)
                }
            )*
        }
    };
}

/// The future of a call.
pub type Answer<'a, T> = std::pin::Pin<Box<dyn Future<Output = Result<tonic::Response<T>, tonic::Status>> + Send + 'a>>;
