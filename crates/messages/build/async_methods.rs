//! Makes the methods of the generated service traits plain `async` methods, which need no `#[async_trait]`.
//!
//! That attribute gives each method bounds on lifetimes, under which the compiler caches no proof that a type is `Send`
//! (rust-lang/rust#87012). It then checks all types of the state again for each method: half of the time to compile `server`.

use std::error::Error;
use std::path::Path;

use syn::{Item, ItemTrait, ReturnType, TraitItem, parse_quote};

/// Rewrites the service traits in a generated file.
pub(crate) fn rewrite(path: &Path) -> Result<(), Box<dyn Error>> {
    let mut file = syn::parse_file(&std::fs::read_to_string(path)?)?;
    visit(&mut file.items);
    Ok(std::fs::write(path, prettyplease::unparse(&file))?)
}

fn visit(items: &mut [Item]) {
    for item in items {
        match item {
            Item::Mod(module) => module.content.iter_mut().for_each(|(_, items)| visit(items)),
            Item::Trait(service) => rewrite_trait(service),
            _ => {}
        }
    }
}

fn rewrite_trait(service: &mut ItemTrait) {
    service.attrs.retain(|attribute| !attribute.path().is_ident("async_trait"));
    for item in &mut service.items {
        if let TraitItem::Fn(method) = item
            && let ReturnType::Type(_, output) = &mut method.sig.output
            && method.sig.asyncness.take().is_some()
        {
            // With `async fn` in the trait, callers could not rely on `Send`.
            **output = parse_quote!(impl std::future::Future<Output = #output> + std::marker::Send);
        }
    }
}
