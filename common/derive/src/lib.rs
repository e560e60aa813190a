//! The derives of `Encode` and `Decode`. `types::enc` exports and describes them.

use proc_macro::TokenStream;
use proc_macro2::TokenStream as Code;
use quote::quote;
use syn::parse::ParseStream;
use syn::{Attribute, Data, DeriveInput, Error, LitInt, LitStr, Member, Result, Token, Type};

/// Writes the fields in the order of their declaration.
#[proc_macro_derive(Encode, attributes(versioned, since))]
pub fn encode(input: TokenStream) -> TokenStream {
    derive(input, &quote!(types::Encode), Layout::encode)
}

/// Reads the fields in the order of their declaration.
#[proc_macro_derive(Decode, attributes(versioned, since))]
pub fn decode(input: TokenStream) -> TokenStream {
    derive(input, &quote!(types::Decode), Layout::decode)
}

/// Implements a trait with the function that `method` makes.
fn derive(input: TokenStream, implemented: &Code, method: fn(&Layout) -> Code) -> TokenStream {
    let mut input = syn::parse_macro_input!(input as DeriveInput);
    let layout = match Layout::of(&input) {
        Ok(layout) => layout,
        Err(error) => return error.into_compile_error().into(),
    };
    if !input.generics.params.is_empty() {
        let bounds = &mut input.generics.make_where_clause().predicates;
        for Field { ty, .. } in &layout.fields {
            bounds.push(syn::parse_quote!(#ty: #implemented));
        }
    }
    let (name, method) = (&input.ident, method(&layout));
    let (parameters, arguments, bounds) = input.generics.split_for_impl();
    quote!(impl #parameters #implemented for #name #arguments #bounds { #method }).into()
}

/// How a struct is encoded.
struct Layout {
    header: Option<Header>,
    fields: Vec<Field>,
    /// The last field, if its type is `Newer`. It is not among `fields`.
    newer: Option<Member>,
}

/// The arguments of `#[versioned]`.
struct Header {
    version: u8,
    compat: u8,
    name: String,
}

struct Field {
    member: Member,
    ty: Type,
    /// The first version that has this field, if older ones lack it.
    since: Option<u8>,
}

impl Layout {
    fn of(input: &DeriveInput) -> Result<Self> {
        let Data::Struct(data) = &input.data else {
            return Err(Error::new_spanned(&input.ident, "only a struct can derive its encoding"));
        };
        let parse = |arguments: ParseStream<'_>| Header::parse(arguments, input.ident.to_string());
        let header = find(&input.attrs, "versioned").map(|found| found.parse_args_with(parse));
        let header = header.transpose()?;

        let mut fields = Vec::new();
        for (member, field) in data.fields.members().zip(&data.fields) {
            let since = find(&field.attrs, "since").map(|found| found.parse_args_with(number));
            let since = since.transpose()?;
            if since.is_some_and(|since| header.as_ref().is_none_or(|h| since > h.version)) {
                return Err(Error::new_spanned(member, "the struct does not have this version"));
            }
            fields.push(Field { member, ty: field.ty.clone(), since });
        }
        let newer = fields.pop_if(|last| header.is_some() && is_newer(&last.ty));
        Ok(Self { header, fields, newer: newer.map(|field| field.member) })
    }

    fn encode(&self) -> Code {
        let members = self.fields.iter().map(|field| &field.member);
        let mut code = quote!(#(types::Encode::encode(&self.#members, out);)*);
        if let Some(Header { version, compat, .. }) = &self.header {
            let write = match &self.newer {
                Some(newer) => quote!(self.#newer.encode),
                None => quote!(types::enc::versioned),
            };
            code = quote!(#write(out, #version, #compat, |out| { #code }););
        }
        quote!(fn encode(&self, out: &mut Vec<u8>) { #code })
    }

    fn decode(&self) -> Code {
        let open = self.header.as_ref().map(|Header { version, name, .. }| {
            quote!(let mut r = types::enc::Body::open(r, #name, #version)?;)
        });
        let fields = self.fields.iter().map(|Field { member, since, .. }| match since {
            None => quote!(#member: r.get()?),
            Some(n) => quote!(#member: if r.version >= #n { r.get()? } else { Default::default() }),
        });
        let newer = self.newer.as_ref().map(|newer| quote!(#newer: r.into_newer()));
        quote! {
            fn decode(r: &mut types::Reader<'_>) -> types::enc::Result<Self> {
                #open
                Ok(Self { #(#fields,)* #newer })
            }
        }
    }
}

impl Header {
    /// Parses `VERSION, COMPAT`, which may be followed by a string that replaces `name`.
    fn parse(arguments: ParseStream<'_>, mut name: String) -> Result<Self> {
        let version = number(arguments)?;
        let comma = arguments.parse::<Token![,]>()?;
        let compat = number(arguments)?;
        if compat > version {
            return Err(Error::new_spanned(comma, "`compat` cannot be greater than the version"));
        }
        if arguments.parse::<Option<Token![,]>>()?.is_some() {
            name = arguments.parse::<LitStr>()?.value();
        }
        Ok(Self { version, compat, name })
    }
}

fn find<'a>(attributes: &'a [Attribute], name: &str) -> Option<&'a Attribute> {
    attributes.iter().find(|attribute| attribute.path().is_ident(name))
}

fn number(arguments: ParseStream<'_>) -> Result<u8> {
    arguments.parse::<LitInt>()?.base10_parse()
}

/// `Newer` implements neither trait, so a field that this does not recognise fails to compile.
fn is_newer(ty: &Type) -> bool {
    matches!(ty, Type::Path(ty) if ty.path.is_ident("Newer"))
}
