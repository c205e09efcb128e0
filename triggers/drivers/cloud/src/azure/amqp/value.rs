//! The type system of AMQP 1.0 (part 1 of the standard). A value is decoded one level at a time, so no input causes
//! recursion.

use neap_connect::{Decoder, PollError};

/// Name of the event source in errors.
pub(crate) const SOURCE_NAME: &str = "azure-eventhub";

/// Maximum number of items in a list, map or array. An event hub has at most 2,000 partitions.
pub(super) const MAX_ITEMS: u32 = 4_096;

// Constructors. The upper four bits give the width of the value, or that of its size.
const DESCRIBED: u8 = 0x00;
const NULL: u8 = 0x40;
const TRUE: u8 = 0x41;
const FALSE: u8 = 0x42;
const UINT_0: u8 = 0x43;
const ULONG_0: u8 = 0x44;
const EMPTY_LIST: u8 = 0x45;
const UBYTE: u8 = 0x50;
const SMALL_UINT: u8 = 0x52;
const SMALL_ULONG: u8 = 0x53;
const SMALL_INT: u8 = 0x54;
const SMALL_LONG: u8 = 0x55;
const BOOLEAN: u8 = 0x56;
const UINT: u8 = 0x70;
const INT: u8 = 0x71;
const ULONG: u8 = 0x80;
const LONG: u8 = 0x81;
const SHORT_STRING: u8 = 0xa1;
const SHORT_SYMBOL: u8 = 0xa3;
const BINARY: u8 = 0xb0;
const STRING: u8 = 0xb1;
const SYMBOL: u8 = 0xb3;
const LIST: u8 = 0xd0;
const MAP: u8 = 0xd1;

/// A value to send.
pub(super) struct Encoded(pub(super) Vec<u8>);

impl Encoded {
    pub(super) fn null() -> Self {
        Self(vec![NULL])
    }

    pub(super) fn boolean(flag: bool) -> Self {
        Self(vec![if flag { TRUE } else { FALSE }])
    }

    pub(super) fn ubyte(number: u8) -> Self {
        Self(vec![UBYTE, number])
    }

    pub(super) fn uint(number: u32) -> Self {
        Self([&[UINT][..], &number.to_be_bytes()].concat())
    }

    pub(super) fn binary(bytes: &[u8]) -> Self {
        Self::sized(BINARY, bytes)
    }

    pub(super) fn string(text: &str) -> Self {
        Self::sized(STRING, text.as_bytes())
    }

    pub(super) fn symbol(text: &str) -> Self {
        Self::sized(SYMBOL, text.as_bytes())
    }

    pub(super) fn map(entries: &[(&str, &str)]) -> Self {
        let items = entries.iter().flat_map(|(key, value)| [key, value]);
        Self::compound(
            MAP,
            &items.map(|text| Self::string(text)).collect::<Vec<_>>(),
        )
    }

    /// A list whose meaning is given by `descriptor`.
    pub(super) fn composite(descriptor: u8, fields: &[Self]) -> Self {
        Self::compound(LIST, fields).described(descriptor)
    }

    pub(super) fn described(self, descriptor: u8) -> Self {
        Self([&[DESCRIBED, SMALL_ULONG, descriptor][..], &self.0].concat())
    }

    fn compound(constructor: u8, items: &[Self]) -> Self {
        let mut content = (items.len() as u32).to_be_bytes().to_vec();
        content.extend(items.iter().flat_map(|item| &item.0));
        Self::sized(constructor, &content)
    }

    fn sized(constructor: u8, content: &[u8]) -> Self {
        let size = (content.len() as u32).to_be_bytes();
        Self([&[constructor][..], &size, content].concat())
    }
}

/// A value that was received.
#[derive(Clone, Copy)]
pub(in crate::azure) struct Value<'a> {
    /// `None` if it has none, or one that is not among the numbers of the standard.
    pub(super) descriptor: Option<u8>,
    constructor: u8,
    content: &'a [u8],
}

impl<'a> Value<'a> {
    /// What a field that a list leaves out stands for.
    pub(super) const NULL: Self = Self {
        descriptor: None,
        constructor: NULL,
        content: &[],
    };

    pub(super) fn read(rest: &mut Decoder<'a>) -> Result<Self, PollError> {
        let (mut constructor, mut descriptor) = (rest.u8()?, None);
        if constructor == DESCRIBED {
            let number = Self::read_content(rest.u8()?, rest)?.integer();
            descriptor = number.and_then(|number| number.try_into().ok());
            constructor = rest.u8()?;
        }
        Ok(Self {
            descriptor,
            ..Self::read_content(constructor, rest)?
        })
    }

    fn read_content(constructor: u8, rest: &mut Decoder<'a>) -> Result<Self, PollError> {
        let length = match constructor >> 4 {
            0x4 => 0,
            width @ 0x5..=0x9 => 1 << (width - 0x5),
            0xa.. => read_size(constructor, rest)?,
            _ => return Err(rest.malformed()),
        };
        Ok(Self {
            descriptor: None,
            constructor,
            content: rest.bytes(length)?,
        })
    }

    pub(in crate::azure) fn integer(self) -> Option<i64> {
        let bytes = self.content;
        Some(match self.constructor {
            UINT_0 | ULONG_0 => 0,
            UBYTE | SMALL_UINT | SMALL_ULONG => u8::from_be_bytes(bytes.try_into().ok()?).into(),
            SMALL_INT | SMALL_LONG => i8::from_be_bytes(bytes.try_into().ok()?).into(),
            UINT => u32::from_be_bytes(bytes.try_into().ok()?).into(),
            INT => i32::from_be_bytes(bytes.try_into().ok()?).into(),
            ULONG | LONG => i64::from_be_bytes(bytes.try_into().ok()?),
            _ => return None,
        })
    }

    pub(super) fn is_true(self) -> bool {
        matches!((self.constructor, self.content), (TRUE, _) | (BOOLEAN, [1]))
    }

    /// Returns a string or a symbol.
    pub(in crate::azure) fn text(self) -> Option<&'a str> {
        let is_text = matches!(
            self.constructor,
            SHORT_STRING | SHORT_SYMBOL | STRING | SYMBOL
        );
        str::from_utf8(self.content).ok().filter(|_| is_text)
    }

    /// Returns the items of a list or an array, or the keys and values of a map in turn.
    pub(in crate::azure) fn items(self) -> Result<Vec<Self>, PollError> {
        let mut rest = Decoder::new(SOURCE_NAME, self.content);
        if matches!(self.constructor, NULL | EMPTY_LIST) {
            return Ok(Vec::new());
        }
        let count = read_size(self.constructor, &mut rest)?;
        match self.constructor >> 4 {
            _ if count > MAX_ITEMS => Err(rest.malformed()),
            0xc | 0xd => (0..count).map(|_| Self::read(&mut rest)).collect(),
            // The items of an array share one constructor.
            0xe | 0xf => {
                let constructor = rest.u8()?;
                (0..count)
                    .map(|_| Self::read_content(constructor, &mut rest))
                    .collect()
            }
            _ => Err(rest.malformed()),
        }
    }

    /// Returns the first fields of a list.
    pub(super) fn fields<const N: usize>(self) -> Result<[Self; N], PollError> {
        let mut items = self.items()?.into_iter();
        Ok([(); N].map(|()| items.next().unwrap_or(Self::NULL)))
    }

    /// Returns the value of a key in a map, or null.
    pub(in crate::azure) fn get(self, key: &str) -> Result<Self, PollError> {
        let items = self.items()?;
        let (entries, _) = items.as_chunks();
        let entry = entries.iter().find(|[name, _]| name.text() == Some(key));
        Ok(entry.map_or(Self::NULL, |[_, value]| *value))
    }
}

/// Reads a size or a count. It has one byte or four, depending on the constructor.
fn read_size(constructor: u8, rest: &mut Decoder<'_>) -> Result<u32, PollError> {
    if constructor & 0x10 == 0 {
        rest.u8().map(u32::from)
    } else {
        rest.array().map(u32::from_be_bytes)
    }
}
