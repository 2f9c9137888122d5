import { useDevice, useField, useProblems, useQuery, useStatus } from 'barista/react';
import { Alert, Button, FlatList, StyleSheet, Text, TextInput, View } from 'react-native';
import { openVan, type Van } from './van';

const SERVER = 'http://localhost:7080';

const report = (error: Error) => Alert.alert('Not saved', error.message);

export function App() {
  const { device: van, error } = useDevice(() => openVan('ana', SERVER));
  return (
    <View style={styles.screen}>
      {error && <Text>{error.message}</Text>}
      {van && <Jobs van={van} />}
    </View>
  );
}

function Jobs({ van }: { van: Van }) {
  const { link, pending } = useStatus(van.device);
  const problems = useProblems(van.device);
  const { data: rows = [] } = useQuery(van.jobs, { index: 'done', equals: false, partial: true });
  const add = () => van.jobs.put(`${Date.now()}-${van.device.user}`, { isDone: false }).catch(report);
  return (
    <>
      <Text>{`${link}, ${pending} to send`}</Text>
      {problems.map((problem) => (
        <View key={problem.id} style={styles.row}>
          <Text style={styles.wide}>{problem.error.message}</Text>
          <Button title="Use mine" onPress={() => problem.retry().catch(report)} />
          <Button title="Dismiss" onPress={() => problem.dismiss().catch(report)} />
        </View>
      ))}
      <Button title="New job" onPress={add} />
      <FlatList data={rows} renderItem={({ item }) => <JobRow van={van} id={item.key} />} />
    </>
  );
}

function JobRow({ van, id }: { van: Van; id: string }) {
  const title = useField(van.jobs, id, { field: 'title', partial: true });
  return (
    <View style={styles.row}>
      <TextInput placeholder="What is to be done?" style={styles.wide} {...title.props} />
      {title.error && <Text>{title.error.message}</Text>}
      <Button title="Done" onPress={() => van.jobs.merge(id, { isDone: true }, { create: false }).catch(report)} />
    </View>
  );
}

const styles = StyleSheet.create({
  screen: { flex: 1, gap: 12, padding: 16, paddingTop: 64 },
  row: { flexDirection: 'row', alignItems: 'center', gap: 8 },
  wide: { flex: 1 },
});
