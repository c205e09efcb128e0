//! Builds nodes from the events of the YAML parser.

use std::collections::{BTreeMap, HashMap};

use serde::de::IgnoredAny;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};

use crate::error::Fault;
use crate::node::{Content, NODE_BYTES, Node};
use crate::scalar;

/// Maximum number of levels. It limits each recursion over nodes.
const MAX_DEPTH: usize = 100;
/// Maximum memory for the nodes of a file. A few lines of aliases can stand for billions of them.
const MAX_BYTES: usize = 128 << 20;
const MERGE_KEY: &str = "<<";

/// Returns the root of each document that is not empty.
pub(crate) fn parse(text: &str) -> Result<Vec<Node>, Fault> {
    let separated = separate_json_objects(text);
    let mut builder = Builder {
        parser: Parser::new_from_str(separated.as_deref().unwrap_or(text)),
        anchors: HashMap::new(),
        bytes: 0,
    };
    let mut roots = Vec::new();
    while let Some(root) = builder
        .node(0)
        .map_err(|fault| name_invisible_cause(fault, text))?
    {
        if !root.is_null() {
            roots.push(root);
        }
    }
    Ok(roots)
}

/// Text from web pages has no-break spaces, which look like spaces. The parser stumbles on that line or the next.
fn name_invisible_cause(mut fault: Fault, text: &str) -> Fault {
    let line = fault.line.unwrap_or(0);
    let mut near = text
        .lines()
        .enumerate()
        .take(line)
        .skip(line.saturating_sub(2));
    if let Some((index, _)) = near.find(|(_, content)| content.contains('\u{a0}')) {
        fault.message = format!(
            "{}; line {} has a no-break space (U+00A0), which is no space in YAML",
            fault.message,
            index + 1
        );
    }
    fault
}

/// jq prints one object after the other, and kubectl reads that. Returns them as documents of YAML, on the same lines.
fn separate_json_objects(text: &str) -> Option<String> {
    if !text.trim_start().starts_with('{') {
        return None;
    }
    let mut objects = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut separated, mut start) = (String::new(), 0);
    while let Some(object) = objects.next() {
        object.ok()?;
        let with_space = &text[start..objects.byte_offset()];
        let object = with_space.trim_start();
        let line_breaks = with_space[..with_space.len() - object.len()].matches('\n');
        separated.extend(line_breaks);
        if !separated.is_empty() && !separated.ends_with('\n') {
            separated.push('\n');
        }
        separated.push_str("--- ");
        separated.push_str(object);
        start = objects.byte_offset();
    }
    Some(separated)
}

fn merge(fields: &mut BTreeMap<String, Node>, map: Node) -> Result<(), Fault> {
    let Content::Map(inherited) = map.content else {
        let message = "invalid YAML: the value of << must be a map or a list of maps";
        return Err(Fault::on_line(map.line, message));
    };
    fields.extend(inherited);
    Ok(())
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: HashMap<usize, Node>,
    bytes: usize,
}

impl Builder<'_> {
    /// Reads the next node. Returns `None` at the end of a list, a map or the text.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Fault> {
        while let Some(next) = self.parser.next_event() {
            let (event, span) = next.map_err(|error| {
                let message = format!("invalid YAML: {}", error.info());
                Fault::on_line(error.marker().line(), message)
            })?;
            let line = span.start.line();
            let anchor = event.anchor_id();
            let content = match event {
                Event::StreamEnd { .. } | Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                    break;
                }
                Event::Scalar {
                    value: text,
                    style,
                    tag,
                    ..
                } => {
                    self.admit(line, depth, text.len())?;
                    let is_plain = matches!(style, ScalarStyle::Plain { .. })
                        && !tag.is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
                    // The parser has its own spelling for a missing value.
                    let is_missing = is_plain && span.is_empty();
                    let written = if is_missing { "" } else { &*text }.to_owned();
                    match is_plain.then(|| scalar::resolve(&written)).flatten() {
                        Some(value) => Content::Literal { value, written },
                        None => Content::Text(written),
                    }
                }
                Event::SequenceStart { .. } => {
                    self.admit(line, depth, 0)?;
                    let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    Content::List(items.collect::<Result<_, _>>()?)
                }
                Event::MappingStart { .. } => {
                    self.admit(line, depth, 0)?;
                    Content::Map(self.fields(depth + 1)?.into_iter().collect())
                }
                Event::Alias { anchor_id, .. } => self.copy(anchor_id, line, depth)?,
                _ => continue,
            };
            let node = Node::new(line, content);
            if let Some(anchor) = anchor {
                self.admit(line, depth, node.bytes())?;
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    /// Reads the fields of a map. Of a repeated key the last value counts, as for kubectl, even if `<<` brings it.
    fn fields(&mut self, depth: usize) -> Result<BTreeMap<String, Node>, Fault> {
        let mut fields = BTreeMap::new();
        // The lines of its own keys. To override a merged key is no repetition.
        let mut lines = HashMap::new();
        while let Some(Node { line, content, .. }) = self.node(depth)? {
            let (Content::Text(key) | Content::Literal { written: key, .. }) = content else {
                let message = "invalid YAML: a key must be a string; render a template first, or put a value that starts with { in quotes";
                return Err(Fault::on_line(line, message));
            };
            let Some(value) = self.node(depth)? else {
                break;
            };
            match value.content {
                Content::List(maps) if key == MERGE_KEY => {
                    // The first map of a list wins.
                    for map in maps.into_iter().rev() {
                        merge(&mut fields, map)?;
                    }
                }
                _ if key == MERGE_KEY => merge(&mut fields, value)?,
                content => {
                    let node = Node {
                        replaces: lines.insert(key.clone(), line),
                        ..Node::new(line, content)
                    };
                    fields.insert(key, node);
                }
            }
        }
        Ok(fields)
    }

    fn copy(&mut self, anchor: usize, line: usize, depth: usize) -> Result<Content, Fault> {
        let Some(node) = self.anchors.get(&anchor) else {
            let message = "invalid YAML: an alias must not stand within its anchor";
            return Err(Fault::on_line(line, message));
        };
        let (height, bytes, content) = (node.height(), node.bytes(), node.content.clone());
        self.admit(line, depth + height, bytes)?;
        Ok(content)
    }

    /// Applies the limits to one more node.
    fn admit(&mut self, line: usize, depth: usize, bytes: usize) -> Result<(), Fault> {
        self.bytes += NODE_BYTES + bytes;
        let message = if depth > MAX_DEPTH {
            format!("has more than {MAX_DEPTH} levels")
        } else if self.bytes > MAX_BYTES {
            let mebibytes = MAX_BYTES >> 20;
            format!("takes more than {mebibytes} MiB of memory, with its aliases expanded")
        } else {
            return Ok(());
        };
        Err(Fault::on_line(line, message))
    }
}
